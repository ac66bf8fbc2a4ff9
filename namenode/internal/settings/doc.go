// Package settings keeps the settings of the cluster in force on one NameNode. It joins what the
// replicated state holds with what nodes report of their config files, and tells the NameNode the
// result. On the leader it also stores those reports, and answers 'dfs admin config'.
//
// Each NameNode has a row there, also one with only defaults. A member without one is unheard: it may have
// promised to keep more, so nothing expires until it reports or is removed.
//
// Lock order: Settings.writing, Settings.mu, the state. Current takes no lock.
package settings
