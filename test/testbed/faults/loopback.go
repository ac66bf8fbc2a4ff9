//go:build linux

package faults

import (
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// detour routes all that this network namespace sends to itself out of the device "lag". What comes in
// there is delivered. The rule for local addresses moves behind the new one.
const detour = `
cd /proc/sys/net/ipv4/conf
echo 0 | tee all/rp_filter lag/rp_filter
echo 1 | tee lag/accept_local lag/route_localnet
ip link set lag mtu 65535 txqueuelen 4096 up
ip route add default dev lag src 127.0.0.1 table 100
ip rule add pref 2 lookup local
ip rule add pref 1 iif lo lookup 100
ip rule del pref 0`

const endOfDetour = `
ip rule add pref 0 lookup local
ip rule del pref 1
ip rule del pref 2`

// hasNetworkCard is false in a new network namespace, and true on a machine even if that is offline.
func hasNetworkCard() bool {
	cards, err := net.Interfaces()
	return err != nil || slices.ContainsFunc(cards, func(card net.Interface) bool { return len(card.HardwareAddr) > 0 })
}

// DelayLoopback delays each IPv4 packet between the processes of this network namespace, which must
// be the test's own, until undo or the end of the test. It needs no netem, and works for any program.
// The packets pass through this process, which costs processor time.
func DelayLoopback(t testing.TB, delay time.Duration) (undo func()) {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatalf("delay the loopback: %v", err)
		}
	}
	script := func(text string) {
		if said, err := exec.Command("sh", "-ec", text).CombinedOutput(); err != nil {
			t.Fatalf("change the routes: %v: %s", err, said)
		}
	}
	if _, err := exec.LookPath("ip"); err != nil || os.Getuid() != 0 || hasNetworkCard() {
		t.Skip("a delay needs root, ip, and a network namespace of its own")
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	must(err)
	request, err := unix.NewIfreq("lag")
	must(err)
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	must(unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	must(unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM)) // nobody computes checksums, as on loopback
	device := os.NewFile(uintptr(fd), "lag")

	var lag atomic.Int64
	lag.Store(int64(delay))
	var relay sync.WaitGroup
	relay.Go(func() { relayFrames(device, device, &lag) })
	script(detour)
	undo = sync.OnceFunc(func() {
		script(endOfDetour)
		must(device.Close()) // that removes the device, and ends the relay
		relay.Wait()
	})
	t.Cleanup(undo)
	return undo
}
