// Package logins keeps the clusters that a user has logged in to, with the user's keys, in
// ~/.config/dfs/config.yaml.
package logins
