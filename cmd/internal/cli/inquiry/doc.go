// Package inquiry asks a cluster how it is while it may have no leader: it sits out an
// election, then takes the word of any NameNode, and gives up long before --timeout.
//
// Start reading at Ask.
package inquiry
