//go:build linux

package bench

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/peers"
)

// In these lines of the table, the peer has other scripts.
const commandLine, offsiteLine = "`dfs`", "off-site copy"

var jobSystems = []system{ours(doOurJobs), peer("peer", doTheirJobs)}

var (
	commandJobs = jobSeries{line: commandLine, jobs: []job{
		putting(`dfs upload -r --preserve $tree $here`),
		listing(`dfs ls -lR $here`),
		{syncJob, `dfs sync --json $tree dfs:$here`, `tail -n 1 out | grep '"copied":0,'`},
		getting(`dfs download -r $here got`),
		copying(`dfs cp -r $here $there`),
		moving(`dfs mv $here $there`),
		deleting(`dfs rm -r $here`),
	}}
	mcJobs = jobSeries{line: commandLine, jobs: []job{
		putting(`mc mirror $tree $here`),
		listing(`mc ls -r $here`),
		syncing(`mc mirror $tree $here`),
		getting(`mc mirror $here got`),
		copying(`mc cp -r $here/ $there/`),
		moving(`mc mv -r $here/ $there/`),
		deleting(`mc rm -r --force $here`),
	}}
	patternJobs = jobSeries{line: "`dfs` with `*`", flat: true, jobs: []job{
		putting(`cd $tree; dfs upload * $here/`),
		listing(`dfs ls -l "$here/*"`),
		getting(`mkdir got; dfs download "$here/*" got/`),
		copying(`dfs mkdir $there; dfs cp "$here/*" $there/`),
		moving(`dfs mkdir $there; dfs mv "$here/*" $there/`),
		deleting(`dfs rm "$here/*"`),
	}}
	undoJobs = jobSeries{line: "trash and snapshot", flat: true, setUp: `dfs snapshot create $here whole; dfs rm "$here/*"`, jobs: []job{
		listing(`dfs trash ls $here`),
		{deleteJob, `dfs trash empty $here`, `dfs trash ls $here | named 0`},
		{restoreJob, `dfs snapshot restore $here whole`, `holds $here`},
	}}

	s3Jobs = jobSeries{line: "S3", needs: []string{"rclone"}, jobs: []job{
		putting(`rclone copy $tree s3:box${here#*/box}`),
		listing(`rclone lsf -R s3:box${here#*/box}`),
		syncing(`rclone sync -v --size-only $tree s3:box${here#*/box} 2>&1`),
		getting(`rclone copy s3:box${here#*/box} got`),
		copying(`rclone copy s3:box${here#*/box} s3:box${there#*/box}`),
		moving(`rclone move s3:box${here#*/box} s3:box${there#*/box}`),
		deleting(`rclone delete s3:box${here#*/box}`),
	}}

	// The client is curl, since rclone pauses between two WebDAV requests.
	webDAVJobs = jobSeries{line: "WebDAV", needs: []string{"curl"}, setUp: `folder $top; (cd $tree; find . -type d -printf '%P\n') >dirs; (cd $tree; find . -type f -printf '%P\n') >names`, jobs: []job{
		putting(`sed "s|.*|url $dav$here/&|" dirs | web -X MKCOL -K -; sed "s|.*|upload-file $tree/&\nurl $dav$here/&|" names | webs`),
		listing(`sed "s|.*|url $dav$here/&|" dirs | web -X PROPFIND -H 'Depth: 1' -K -`),
		getting(`sed "s|.*|output got/&\nurl $dav$here/&|" names | webs --create-dirs`),
		copying(`web -X COPY -H "Destination: $dav$there/" $dav$here/`),
		moving(`web -X MOVE -H "Destination: $dav$there/" $dav$here/`),
		deleting(`web -X DELETE $dav$here/`),
	}}

	sftpJobs = jobSeries{line: "SFTP", needs: []string{"sftp", "sshpass"}, setUp: `folder $top`, jobs: []job{
		putting(`session "put -r $tree $here"`),
		listing(`session "$(cd $tree; printf "ls -l $here/%s\n" */*)"`),
		getting(`session "get -r $here got"`),
		moving(`session "rename $here $there"`),
		deleting(`session "rm $here/*/*/*"`),
	}}

	mountJobs = jobSeries{line: "mount", needs: []string{"rsync"}, setUp: `folder $top`, jobs: []job{
		putting(`rsync -rt $tree/ $mount$here`),
		listing(`ls -lR $mount$here`),
		syncing(`rsync -rtOi $tree/ $mount$here`),
		getting(`cp -r $mount$here got`),
		copying(`cp -r $mount$here $mount$there`),
		moving(`mv $mount$here $mount$there`),
		deleting(`rm -r $mount$here`),
	}}
	flatMountJobs = jobSeries{line: "mount, one directory", flat: true, needs: mountJobs.needs, jobs: mountJobs.jobs[1:4]}

	// A ZIP file has at most 10,000 entries, so each directory at the top gets its own.
	zipJobs = jobSeries{line: "dashboard's ZIP", needs: []string{"curl", "unzip"}, jobs: []job{{
		getJob,
		`for dir in $(ls $tree); do
			link=$(curl -fsS --noproxy '*' --cacert $ca -X POST -H "Authorization: Bearer $DFS_KEY" "$dashboard/ui/api/download/folder?path=$here/$dir" | grep -o '/ui/[^"]*')
			curl -fsS --noproxy '*' --cacert $ca -o $dir.zip "$dashboard$link"
		done`,
		`unzip -q '*.zip' -d got; diff -r $tree got`,
	}}}

	offsiteJobs = jobSeries{line: offsiteLine, setUp: fillCluster, jobs: []job{
		{putJob, `dfs offsite run $here archive`, `dfs offsite verify archive`},
		{syncJob, `dfs offsite run $here archive`, `grep '; 0 B of data sent' out; dfs offsite verify archive | grep '^2 points'`},
		getting(`dfs offsite restore archive got`),
		{restoreJob, `dfs offsite restore archive dfs:$there`, `holds $there`},
	}}
	resticJobs = jobSeries{line: offsiteLine, needs: []string{"restic"}, setUp: `restic init`, jobs: []job{
		{putJob, `restic backup $tree`, `restic ls latest | named $n`},
		{syncJob, `restic backup $tree`, `grep -w "$n unmodified" out`},
		{getJob, `restic restore latest --target got`, `diff -r $tree got$tree`},
	}}
)

const (
	clientFunctions = `
web() { curl -fsS --fail-early --noproxy '*' -u "$login" "$@"; }
webs() { web --parallel --parallel-immediate --parallel-max 16 --no-progress-meter -H Expect: -K - "$@"; }
session() { sshpass -e sftp -F none -o BatchMode=no -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=error -b - $sftp <<<"$1"; }
`
	clusterFunctions = `
dfs() { "$program" "$@"; }
folder() { dfs mkdir -p $1; }
holds() { dfs check --content-only $tree dfs:$1 >&2; }
files() { folder $top; dfs find $top --type f; }
`
	// Each tree is uploaded once. Copies of it share its chunks.
	fillCluster = `seed=/seeds/${tree##*/}; dfs stat $seed >/dev/null 2>&1 || dfs sync $tree dfs:$seed; folder $top; dfs cp -r $seed $here`

	minioFunctions = `
holds() { diff <(cd $tree; find . -type f -printf '%P %s\n' | sort) <(mc ls -r --json $1/ | sed -E 's/.*"size":([0-9]+),"key":"([^"]+)".*/\2 \1/' | sort) >&2; }
files() { mc ls -r $top/; }
`
	directoryFunctions = `
holds() { diff -r $tree $1 >&2; }
files() { find $top -type f; }
`
)

func rcloneOf(c *gateways.S3) []string {
	return []string{
		"RCLONE_CONFIG_S3_TYPE=s3", "RCLONE_CONFIG_S3_PROVIDER=Minio", "RCLONE_CONFIG_S3_ENDPOINT=" + c.URL,
		"RCLONE_CONFIG_S3_ACCESS_KEY_ID=" + c.Name, "RCLONE_CONFIG_S3_SECRET_ACCESS_KEY=" + c.Key,
		"RCLONE_CONFIG=/dev/null", "RCLONE_TRANSFERS=16", "RCLONE_CHECKERS=16", "RCLONE_S3_NO_CHECK_BUCKET=true",
	}
}

func doOurJobs(t *turn) {
	c, r := t.servers(3), &jobRunner{local: t.TempDir()}
	id, command := c.follower(), c.dfs()
	store := jobStore{
		root: "/s3/box", functions: clientFunctions + clusterFunctions, fill: fillCluster, pids: c.pids(), counters: c.counters,
		env: slices.Concat(command.Env, rcloneOf(c.s3(id)), []string{
			"program=" + command.Path, "login=alice:" + c.key, "SSHPASS=" + c.key, "sftp=sftp://alice@" + c.SFTPAddress(id),
			"dav=" + strings.Replace(c.WebDAVURL(id), "https:", "http:", 1),
			"dashboard=" + strings.Replace(c.URL(id), "http:", "https:", 1), "ca=" + filepath.Join(c.Dir(id), "ca.pem"),
		}),
	}
	for _, s := range []jobSeries{commandJobs, patternJobs, undoJobs, s3Jobs, webDAVJobs, sftpJobs, zipJobs} {
		r.run(t, store, s)
	}
	archive := store
	archive.fill = "" // no other way leads to an off-site copy
	r.run(t, archive, offsiteJobs)

	m := c.mount()
	store.env = append(store.env, "mount="+m.dir)
	for _, s := range []jobSeries{mountJobs, flatMountJobs} {
		s.fresh = func() int { m.remount(); return m.pid() }
		r.run(t, store, s)
	}
}

func doTheirJobs(t *turn) {
	r := &jobRunner{local: t.TempDir()}
	beside := func(name string, start func(t *turn) jobStore, all ...jobSeries) {
		t.part(name, func(part *turn) {
			store := start(part)
			for _, s := range all {
				r.run(part, store, s)
			}
		})
	}
	beside("MinIO", func(t *turn) jobStore {
		t.need("mc")
		minio := peers.MinIO(t)
		host := "MC_HOST_minio=" + strings.Replace(minio.URL, "//", "//"+minio.Name+":"+minio.Key+"@", 1)
		return jobStore{root: "minio/box", functions: minioFunctions, pids: minio.PIDs(), env: append(rcloneOf(minio.S3), host, "MC_UPDATE=off")}
	}, mcJobs, s3Jobs)
	beside("rclone", func(t *turn) jobStore {
		root := t.TempDir()
		url, pids := peers.WebDAV(t, root)
		const folder = `folder() { web -X MKCOL $dav$1/; }` // rclone caches directories, so nothing else may change them
		return jobStore{root: root, functions: clientFunctions + directoryFunctions + folder, pids: pids, env: []string{"login=any:any", "dav=" + url}}
	}, webDAVJobs)
	beside("OpenSSH", func(t *turn) jobStore {
		arguments, pids := peers.OpenSSH(t)
		return jobStore{
			root: t.TempDir(), functions: clientFunctions + directoryFunctions + `folder() { mkdir -p $1; }`,
			fill: `folder $top; cp -a $tree $here`, pids: pids, env: []string{"SSHPASS=unused", "sftp=" + arguments},
		}
	}, sftpJobs)
	beside("restic", func(t *turn) jobStore {
		return jobStore{env: []string{"RESTIC_REPOSITORY=archive", "RESTIC_PASSWORD=bench"}}
	}, resticJobs)
}
