// Package scale is the benchmark behind 'make bench-scale'. It grows one secured cluster of real
// processes, three NameNodes and four DataNodes, to each of several numbers of small files, and
// measures there what must not grow faster than the namespace. Each figure is printed as soon as
// it is known, so a run that is interrupted loses none. It asserts no timings.
package scale
