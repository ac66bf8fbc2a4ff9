// Package settings keeps the settings of the cluster in force on one NameNode. It joins what the
// replicated state holds with what nodes report of their config files, and tells the NameNode the
// result. On the leader it also stores those reports, and answers 'dfs admin config'.
//
// Each NameNode has a row in the stored table, even if it has only defaults. A member without a row is "unheard". Its
// config file may ask to keep data longer, so nothing expires until it reports or is removed.
//
// Lock order: Settings.writing, Settings.mu, the state. Current takes no lock.
package settings
