// Package upload stores a stream as a file: it cuts it into chunks, makes each durable on enough
// DataNodes, and commits them.
//
// # The steps of an upload
//
//  1. The client asks the leader to begin an upload (POST /files). The leader picks distinct DataNodes
//     for each of the first chunks, spread over racks and weighted by free space, and proposes
//     fsm.BeginUpload. That command issues the chunk IDs. No reader sees a new file yet.
//  2. The client sends several chunks at a time, each to the first DataNode of its pipeline. That
//     DataNode stores the chunk while it forwards the chunk to the next. A small chunk goes to all its
//     DataNodes at once. Meanwhile the client asks for further IDs, and keeps the upload alive.
//  3. A chunk is stored once two DataNodes have synced it, or one if the replication is 1. If fewer
//     have, the client sends the bytes again, under a new ID and to other DataNodes.
//  4. The client commits the list of its chunks, each with size, CRC-32C and DataNodes. The leader asks
//     those DataNodes what they hold, and counts only the replicas that match.
//  5. The leader proposes fsm.Commit, in several parts if the list is long. The last part checks the
//     path again, makes the file visible, and ends the upload. Repair adds the replicas that are missing.
//
// If a chunk loses replicas between steps 3 and 4, the leader rejects the commit. The client then
// fetches the chunk from a DataNode that still has it, stores it under a new ID, and commits again.
//
// # What holds at any time
//
//   - A reader sees the old file or the whole new one, because one command replaces it.
//   - Each chunk that an acknowledged upload has sent was confirmed by enough DataNodes, to the leader.
//   - A chunk never changes, and an ID is issued once. So a DataNode's late write alters no file.
//   - The commit ends the upload, so only one list of chunks is ever applied.
//   - A chunk that the commit does not name is garbage. So are all chunks of an upload that was aborted,
//     or that has expired because its client has died.
//   - An upload locks nothing. Of two uploads to one path, the first commit wins, and the other fails.
//     The exception is an upload with dfs.Conditions: its conditions are validated at the commit, and without
//     any the last writer wins, as S3 requires.
//   - The upload is part of the replicated state, so it goes on at the next leader. Only a commit
//     without a response leaves the client in doubt, and that is reported as dfs.UnknownOutcome.
//
// # Why the simple ways fail
//
// To create the file first and fill it afterwards shows readers a part of it, and leaves that part
// behind when the client dies. To lock the path instead blocks it until the dead client's lease expires.
// To let the last commit win by default lets a slow upload replace newer content.
//
// To believe the client's list acknowledges a file that a faulty client has never stored. A signed
// receipt proves only that a DataNode had the chunk once, perhaps hours before the commit.
//
// To wait for all replicas lets one slow DataNode stop every upload that has a chunk there.
//
// To validate the path in the leader alone rejects a retry whose first try was applied, and lets a
// deposed leader deny what its successor has acknowledged. So the state machine decides.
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
//	              not meet (codesToStartOver).
//
// # Terms
//
//   - The pool is the chunks that the leader has allocated in advance. The stock is those of them that a
//     client has fetched for its next small files.
//   - A put makes a small file in one request, without an upload.
//   - An upload is late if it has dfs.Conditions, which are validated at the commit.
//   - Reduction is compression and deduplication, as the storage policy of a directory sets them.
//
// # Files
//
// Start reading at uploader.go, then upload.go (from the beginning to the commit), cut.go
// (several chunks at once), sendchunk.go and place.go (one chunk to enough DataNodes), and
// rescue.go (the commit, and what is done when replicas are gone by then). small.go, stock.go and
// early.go are the shorter way of small files, journal.go lets an upload resume, and parts.go and
// staging.go are for files that are put together of other files and of write buffers. write.go ends an
// upload with edits of a file, and reduce.go compresses and deduplicates. stream.go sends a chunk
// while it is read. spool.go and scratch.go make large chunks of a slow source with little memory.
package upload
