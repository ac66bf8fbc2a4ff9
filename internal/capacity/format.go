package capacity

import (
	"fmt"
	"math"
)

// Format writes bytes for people, like "4.0 MiB".
func Format(bytes int64) string {
	if -1024 < bytes && bytes < 1024 {
		return fmt.Sprintf("%d B", bytes)
	}
	value, unit := float64(bytes)/1024, 0
	for math.Round(math.Abs(value)*10) >= 10240 { // it would be printed as 1024.0 or more
		value, unit = value/1024, unit+1
	}
	return fmt.Sprintf("%.1f %ciB", value, "KMGTPE"[unit])
}
