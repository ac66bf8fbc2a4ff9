package health

import "fmt"

// ProviderDown is the cause about identity providers.
const ProviderDown Cause = "provider_down" // notice: the last request to an identity provider failed

// Provider is an identity provider.
type Provider struct {
	Name    string `json:"name"`
	Problem string `json:"problem,omitempty"` // why the leader's last request to it failed
}

// providers reports the identity providers that fail. That is only a notice, because keys and issued credentials go
// on working.
func (e *evaluator) providers() {
	for _, p := range e.Providers {
		if p.Problem != "" {
			e.add(ProviderDown, Healthy, p.Name, fmt.Sprintf("Identity provider %s does not respond as it should, so new logins may fail.", p.Name),
				"`dfs admin oidc ls` shows why.")
		}
	}
}
