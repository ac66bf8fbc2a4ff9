// Package sites has the subcommands that reach another site: dfs offsite and dfs import.
package sites
