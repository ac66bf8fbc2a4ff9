package arguments

import (
	"fmt"

	"github.com/spf13/pflag"
)

// AdaptFlag makes a duration flag read what ParseDuration reads, and a string flag notice repeats.
func AdaptFlag(flag *pflag.Flag) {
	if duration, ok := AsDuration(flag.Value); ok {
		flag.Value = duration
		if flag.DefValue == "0s" { // pflag leaves a default of "0" out of the help
			flag.DefValue = "0"
		}
	} else if fmt.Sprintf("%T", flag.Value) == "*pflag.stringValue" { // other types may accept repeats
		flag.Value = &Text{Value: flag.Value}
	}
}
