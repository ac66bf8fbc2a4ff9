// Package sdnotify tells systemd how a service is doing, as sd_notify(3) describes.
package sdnotify
