package daemon

import (
	"time"

	systemd "github.com/coreos/go-systemd/v22/daemon"
)

// Messages to systemd, as sd_notify(3) describes them.
const (
	NotifyReady    = systemd.SdNotifyReady
	NotifyStopping = systemd.SdNotifyStopping
	NotifyAlive    = systemd.SdNotifyWatchdog
	NotifyExtend   = "EXTEND_TIMEOUT_USEC=600000000" // the start may take ten minutes from now
)

// Notify sends a message to systemd. Outside a unit of Type=notify it does nothing.
func Notify(message string) error {
	_, err := systemd.SdNotify(false, message)
	return err
}

// SystemdWatchdog returns within what time systemd expects each NotifyAlive, 0 if it expects none.
func SystemdWatchdog() (time.Duration, error) { return systemd.SdWatchdogEnabled(false) }
