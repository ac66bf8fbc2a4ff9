package mount

import (
	"time"

	"github.com/hashicorp/go-hclog"
)

// Config says what is mounted where. Only Dir is required.
type Config struct {
	Dir         string        // the local directory
	Root        string        // the directory of the cluster; "" means /
	ReadOnly    bool          // refuse all changes
	NoExec      bool          // refuse to run programs
	AllowOther  bool          // let other local users in, as far as modes allow
	AttrTimeout time.Duration // for which the kernel believes what it was told of a name
	SpoolDir    string        // where changes wait that are not written in order; "" means os.TempDir
	SpoolSize   int64         // bytes in there at most; 0 means DefaultSpoolSize
	Logger      hclog.Logger  // is told why a program got an error; nil logs nothing

	round time.Duration // of the keeper; 0 means defaultRound
}

// DefaultSpoolSize is in bytes.
const DefaultSpoolSize = 8 << 30
