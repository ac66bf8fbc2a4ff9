package sdnotify

import (
	"errors"
	"net"
	"os"
	"strconv"
	"time"
)

// Messages.
const (
	Ready    = "READY=1"
	Stopping = "STOPPING=1"
	Alive    = "WATCHDOG=1"
	Extend   = "EXTEND_TIMEOUT_USEC=600000000" // the start may take ten minutes from now
)

// Send sends a message. Outside a unit of Type=notify it does nothing.
func Send(message string) error {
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

// Watchdog returns within what time systemd expects each Alive, 0 if it expects none.
func Watchdog() time.Duration {
	if pid := os.Getenv("WATCHDOG_PID"); pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0
	}
	microseconds, err := strconv.ParseUint(os.Getenv("WATCHDOG_USEC"), 10, 40)
	if err != nil {
		return 0
	}
	return time.Duration(microseconds) * time.Microsecond
}
