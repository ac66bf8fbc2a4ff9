package access

// Bounds reports how full the table is.
func (t *Buckets) Bounds(report func(name string, used, limit int)) {
	report("buckets", t.Len(), maxBuckets)
	report("bytes_of_bucket_settings", int(t.bytes), maxBucketBytes)
}
