// Package inproc is a whole cluster inside one process, over real TCP on
// loopback: NameNodes that elect a leader, and DataNodes. The system chooses
// the ports. Run starts one for the length of a test.
//
// Stop and Start end and begin one node gracefully, on the same ports and
// directories. Crashes need processes of their own: see test/faults.
package inproc
