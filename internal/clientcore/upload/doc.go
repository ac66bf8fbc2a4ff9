// Package upload stores a stream as a file: it cuts it into chunks, makes each durable on enough
// DataNodes, and commits them.
//
// Start reading at uploader.go, then upload.go (from the beginning to the commit), cut.go
// (several chunks at once), sendchunk.go and place.go (one chunk to enough DataNodes), and
// rescue.go (the commit, and what is done when replicas are gone by then). small.go, stock.go and
// early.go are the shorter way of small files, journal.go lets an upload resume, and parts.go and
// staging.go are for files that are put together of others and of drafts. write.go ends an
// upload with edits of a file, and reduce.go compresses and deduplicates. stream.go sends a chunk
// while it is read. spool.go and scratch.go make large chunks of a slow source with little memory.
//
// # The three paths
//
// Uploader.Store takes the first path whose condition holds. The plain path is run: it begins an
// upload, sends the chunks, and commits them. The other two only save log entries and round
// trips, and they fall back to run. Add no further path.
//
//	path           condition
//	storeWhole     The stream ends within MaxSmall (64 KiB) and within one chunk, and no
//	               larger size was announced. It is read before the leader is asked.
//	storeOneChunk  The announced size is above MaxSmall and fits one chunk, and the upload is
//	               no plain overwrite (Options.replacesPlainly). It gets its chunk first, then
//	               reads the stream, and goes on in storeWhole.
//	run            Any other stream.
//
// # The three sources of a chunk
//
// The two short paths try these sources in order (beginSmall). The path run uses only the last.
// A chunk from a pool was allocated in advance, so its file takes a single log entry.
//
//	source              condition
//	the client's stock  The stock holds a chunk, which it has fetched from the leader's pool.
//	                    The file has at most frame.MaxReserved (1 MiB), and is no plain
//	                    overwrite. This costs no request.
//	the leader's pool   The leader has a chunk in its pool when the client asks for a single
//	                    one. This costs a request.
//	an upload           The pool is empty, or the storage policy needs an upload to compress or
//	                    deduplicate the file (needsUpload). This costs a request and a log
//	                    entry, and the file goes on in run.
//
// # Variations
//
//	variation     condition
//	stream        In run, a chunk is sent while it is read, if Config.Streams is set and the
//	              announced size gives the chunk at least dfs.LargeChunk (1 MiB). Compression,
//	              dedup, a journal or a throttle rules that out, and so does an earlier stream
//	              of the upload that was slow or failed (streamLength).
//	spool         With Options.AwaitBuffer, run borrows the buffer of each chunk, and the bytes of
//	              a slow source wait on DataNodes (cutSpooled). That rules out storeOneChunk
//	              and streams.
//	commit early  The commit leaves together with a chunk from a pool, if Config.Warm is set,
//	              the chunk has at most Uploader.FanOut (16 KiB), no other small put is under
//	              way, and no target is slow. After a refusal, commits follow their chunks for
//	              a minute (mayCommitEarly).
//	start over    A short path begins an upload and goes on in run, if too few DataNodes have
//	              stored its chunk, the file is longer than announced or than the cluster's
//	              chunks, or the leader has refused the put for a reason that an upload may
//	              not meet (helped).
package upload
