package access

// Bounds calls report with the usage and the limit of each table of keys and credentials.
func (k *Keys) Bounds(report func(name string, used, limit int)) {
	workloads := k.countWorkloads()
	report("keys", k.byID.Len()-workloads, maxKeys)
	report("workloads", workloads, maxWorkloads)
	report("s3_credentials", k.credentials.Len(), maxCredentials)
	report("bytes_of_key_policies", int(k.policyBytes), maxPolicyBytes)
	report("temporary_credentials", k.temporary.ofKeys.count, MaxTemporary)
	report("bytes_of_session_policies", k.temporary.ofKeys.bytes(), maxSessionBytes)
	report("temporary_credentials_of_workloads", k.temporary.ofWorkloads.count, MaxTemporary)
	report("bytes_of_session_policies_of_workloads", k.temporary.ofWorkloads.bytes(), maxSessionBytes)
}

// Bounds calls report with the usage and the limit of the enrolments, and of the tokens that are valid at now.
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
