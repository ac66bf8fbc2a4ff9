package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
	"github.com/dfs-go/dfs-go/internal/s3meta"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

const (
	seedPrefix        = "DFS_INIT_"
	accessKeyVariable = seedPrefix + "ACCESS_KEY"
	secretKeyVariable = seedPrefix + "SECRET_KEY"
	bucketsVariable   = seedPrefix + "BUCKETS"
	publicVariable    = seedPrefix + "PUBLIC_BUCKETS"
	maxSeedFile       = 4 << 10 // bytes

	// markerVariable names a file outside the server's directory, which exists once a server has run on this
	// machine. The packaged systemd unit sets the variable and makes the file.
	markerVariable = "DFS_SERVER_MARKER"
)

// seed is what the environment asks a new cluster to have.
type seed struct {
	credential admin.SecretCredential // an S3 credential that acts as firstKey; zero for none
	buckets    []string
	public     []string // buckets from which everybody may download
}

// checkFirstStart refuses --init on a machine that has had a server, before anything is written.
func (s *serverSetup) checkFirstStart() error {
	if !s.flags.init {
		return nil
	}
	return s.refuseSecondCluster()
}

// checkFounding refuses a founder on a machine that has had a server. It is for --peers, with which a server knows
// only after its search for a cluster whether it is a founder.
func (s *serverSetup) checkFounding() error {
	if !s.record.Founder {
		return nil
	}
	return s.refuseSecondCluster()
}

// refuseSecondCluster fails if the marker file exists. The server's directory is then likely to be empty only because
// its disk is not mounted.
func (s *serverSetup) refuseSecondCluster() error {
	marker := arguments.EnvOr(markerVariable, "") // "" does not exist, so nothing is refused
	_, err := os.Lstat(marker)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("$%s: %w", markerVariable, err)
	}
	return fmt.Errorf("%s is empty although this machine has had a server, so a second cluster is not founded; mount its disk; if that is lost, start with --join-file, or with --peers while the others run; for a new cluster, remove %s", s.dir.Path, marker)
}

// readSeed sets s.seed from the DFS_INIT_ variables, at every start of a founder until it is welcomed. So they are
// applied even if the first start was killed. Any other server only logs that it ignores them.
func (s *serverSetup) readSeed() (err error) {
	if s.record.Founder && !s.record.Welcomed {
		warnOfMinIOVariables(s.logger)
		s.seed, err = seedFromEnvironment()
		return err
	}
	if slices.ContainsFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, seedPrefix) }) {
		s.logger.Info("the " + seedPrefix + " variables count only when a cluster is founded; 'dfs admin key import' adds or changes credentials")
	}
	return nil
}

func seedFromEnvironment() (seed, error) {
	known := []string{accessKeyVariable, accessKeyVariable + "_FILE", secretKeyVariable, secretKeyVariable + "_FILE", bucketsVariable, publicVariable}
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, seedPrefix) && !slices.Contains(known, name) {
			return seed{}, arguments.Errorf("$%s is not known; there are %s", name, strings.Join(known, ", "))
		}
	}
	id, badID := seedValue(accessKeyVariable, dfs.CheckAccessKeyID)
	secret, badSecret := seedValue(secretKeyVariable, dfs.CheckSecretAccessKey)
	if err := cmp.Or(badID, badSecret); err != nil {
		return seed{}, err
	}
	if (id == "") != (secret == "") {
		return seed{}, arguments.Errorf("$%s and $%s must be given together", accessKeyVariable, secretKeyVariable)
	}
	buckets, badBuckets := seedBuckets(bucketsVariable)
	public, badPublic := seedBuckets(publicVariable)
	if err := cmp.Or(badBuckets, badPublic); err != nil {
		return seed{}, err
	}
	return seed{credential: admin.SecretCredential{ID: id, Secret: secret}, buckets: slices.Concat(buckets, public), public: public}, nil
}

// seedBuckets reads a variable with a list of buckets.
func seedBuckets(variable string) ([]string, error) {
	list, given := arguments.LookupEnv(variable)
	buckets := arguments.SplitList(list)
	if given && len(buckets) == 0 {
		return nil, arguments.Empty("$" + variable)
	}
	for _, name := range buckets {
		if !s3meta.IsNewBucketName(name) {
			return nil, arguments.Errorf("$%s: %.70q is not a bucket name of 3 to 63 lowercase letters, digits, dots and hyphens; separate names with commas", variable, name)
		}
	}
	return buckets, nil
}

// seedValue reads a variable, or the file that its _FILE twin names; "" if neither is set.
// No error repeats the value.
func seedValue(variable string, check func(string) error) (string, error) {
	value, direct := arguments.LookupEnv(variable)
	file, indirect := arguments.LookupEnv(variable + "_FILE")
	switch {
	case !direct && !indirect:
		return "", nil
	case direct && indirect:
		return "", arguments.Errorf("$%s and $%[1]s_FILE are both set; unset one", variable)
	case indirect:
		variable += "_FILE"
		content, err := owner.ReadFile(file, maxSeedFile)
		if err == nil {
			value, err = textfile.Decode(content)
		}
		if err != nil {
			return "", arguments.Errorf("$%s: %s", variable, err)
		}
	}
	value = strings.TrimSpace(value)
	if value == "" {
		return "", arguments.Empty("$" + variable)
	}
	quoted := strings.ContainsAny(value[:1], `"'`) && strings.HasSuffix(value, value[:1])
	if quoted { // docker --env-file keeps quotes
		return "", arguments.Errorf("$%s: the quotes would become part of the value; remove them", variable)
	}
	if err := check(value); err != nil {
		return "", arguments.Errorf("$%s: %s", variable, err)
	}
	return value, nil
}

// applySeed creates the buckets and the S3 credential that the DFS_INIT_ variables ask for. It runs before the
// gateway opens its port, so that the first S3 client finds them. It can be repeated.
func (s *server) applySeed(ctx context.Context) error {
	if s.plan.seed.credential.ID == "" && len(s.plan.seed.buckets) == 0 {
		return nil
	}
	operator := admin.New(s.client)
	status, err := operator.Status(ctx)
	if err != nil {
		return err
	}
	if err := s.checkWorking(&status); err != nil {
		return err
	}
	if err := s.initCluster(ctx, &status); err != nil {
		return err
	}
	for _, name := range s.plan.seed.buckets {
		if err := s.makeBucket(ctx, name); err != nil {
			return err
		}
	}
	for _, name := range s.plan.seed.public {
		if err := s3bucket.Publish(ctx, s.client, path.Join(s.config.S3().Root, name)); err != nil {
			return err
		}
	}
	if s.plan.seed.credential.ID == "" {
		return nil
	}
	_, err = operator.ImportKey(ctx, admin.KeyImport{ID: firstKey, Buckets: s.config.S3().Root, Credentials: []admin.SecretCredential{s.plan.seed.credential}})
	return err
}
