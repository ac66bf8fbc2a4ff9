package protocol

import (
	"net/http"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const headerRange = "Range"

// HeaderSession names the session of the mount that makes a request. It is the text of a dfs.Session.
const HeaderSession = "X-Dfs-Session"

// HeaderGeneration is the generation of the cluster, in decimal. NameNodes send it with each response.
// A request that has it is refused as dfs.Fenced by a NameNode of a later generation.
const HeaderGeneration = "X-Dfs-Generation"

// checkedHeaders are the request headers that affect the meaning of a request. Other X-Dfs headers are not checked,
// because a later version may send them.
var checkedHeaders = [...]string{
	HeaderRequestID, HeaderRequestAge, HeaderClusterID, HeaderNodeID, HeaderChecksum, HeaderPipeline, HeaderWantBlocks, headerRange,
	HeaderGrant, HeaderDigest, HeaderAuthorization, HeaderOnBehalf, HeaderSession, HeaderGeneration, HeaderExactRange,
}

// CheckHeader refuses a header with two different values, because one reader might take the first and another the
// last. It also refuses credentials that are empty or repeated. Any other empty header is the same as none.
func CheckHeader(header http.Header) error {
	for _, name := range checkedHeaders {
		credentials := carriesCredentials(name)
		switch values := header[name]; {
		case len(values) > 1 && (credentials || differ(values)):
			return dfs.Errorf(dfs.Invalid, "the header %s is there %d times; send it once", name, len(values))
		case len(values) == 1 && values[0] == "" && credentials:
			return dfs.Errorf(dfs.Invalid, "the header %s is empty; leave it out, or say what is meant", name)
		}
	}
	return nil
}

func differ(values []string) bool { return slices.Min(values) != slices.Max(values) }

func carriesCredentials(name string) bool {
	return name == HeaderGrant || name == HeaderDigest || name == HeaderAuthorization || name == HeaderOnBehalf
}

// RefusesUnknown tells whether a field that is not known is refused in the body of
// a request.
func (r *Route) RefusesUnknown() bool { return !r.Is(Lenient) }
