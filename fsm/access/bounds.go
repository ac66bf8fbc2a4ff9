package access

// Bounds reports how full the table is.
func (k *Keys) Bounds(report func(name string, used, limit int)) {
	report("keys", k.byID.Len(), maxKeys)
	report("s3_credentials", k.credentials.Len(), maxCredentials)
	report("bytes_of_key_policies", int(k.policyBytes), maxPolicyBytes)
	report("temporary_credentials", k.temporary.byID.Len(), MaxTemporary)
	report("bytes_of_session_policies", k.temporary.policyBytes, maxSessionBytes)
}

// Bounds reports how full the table is.
func (p *Policy) Bounds(now int64, report func(name string, used, limit int)) {
	report("enrolled_datanodes", len(p.Nodes), maxEnrolments)
	valid := 0
	for _, t := range p.Tokens {
		if t.Expires > now {
			valid++
		}
	}
	report("server_tokens", valid, maxTokens)
}
