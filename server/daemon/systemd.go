package daemon

import (
	"errors"
	"net"
	"os"
	"strconv"
	"time"
)

// Messages to systemd, as sd_notify(3) describes them.
const (
	NotifyReady    = "READY=1"
	NotifyStopping = "STOPPING=1"
	NotifyAlive    = "WATCHDOG=1"
	NotifyExtend   = "EXTEND_TIMEOUT_USEC=600000000" // the start may take ten minutes from now
)

// Notify sends a message to systemd. Outside a unit of Type=notify it does nothing.
func Notify(message string) error {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return nil
	}
	conn, err := net.Dial("unixgram", socket) // a leading @ is an abstract socket for both
	if err != nil {
		return err
	}
	if err = conn.SetDeadline(time.Now().Add(time.Second)); err == nil {
		_, err = conn.Write([]byte(message))
	}
	return errors.Join(err, conn.Close())
}

// SystemdWatchdog returns within what time systemd expects each NotifyAlive, 0 if it expects none.
func SystemdWatchdog() time.Duration {
	if pid := os.Getenv("WATCHDOG_PID"); pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0
	}
	microseconds, err := strconv.ParseUint(os.Getenv("WATCHDOG_USEC"), 10, 40)
	if err != nil {
		return 0
	}
	return time.Duration(microseconds) * time.Microsecond
}
