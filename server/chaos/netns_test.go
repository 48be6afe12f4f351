//go:build linux

package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// netNamespaces gives each node and agent its own network namespace, with this process as the
// router between them. A direction is blocked with a blackhole routing rule, which silently drops
// the packets of both open and new connections. It requires root.
type netNamespaces struct {
	mu                 sync.Mutex
	namespaceByHost    map[string]*os.File
	activeRoutingRules map[string]bool
}

// newNetNamespaces sets up the router. It returns an error if this machine does not support the
// setup.
func newNetNamespaces() (*netNamespaces, error) {
	if !inSandbox() {
		return nil, errors.New("needs root")
	}
	if _, err := exec.LookPath("ip"); err != nil {
		return nil, errors.New("needs the ip command")
	}
	for _, f := range []string{"ip_forward", "conf/all/forwarding"} {
		if err := os.WriteFile("/proc/sys/net/ipv4/"+f, []byte("1"), 0); err != nil {
			return nil, err
		}
	}
	n := &netNamespaces{namespaceByHost: map[string]*os.File{}, activeRoutingRules: map[string]bool{}}
	// Add and delete a rule to check that the kernel supports this kind of rule.
	if err := runIP("rule add pref 99 from 10.77.250.2 to 10.77.251.2 ipproto udp blackhole\nrule del pref 99"); err != nil {
		return nil, err
	}
	return n, nil
}

// subnetNumber returns the third byte of a host's IP address.
func subnetNumber(host string) int {
	var i int
	_, _ = fmt.Sscanf(host[1:], "%d", &i)
	if host[0] == 'a' {
		i += 100
	}
	return i
}

func namespaceIPOf(host string) string { return fmt.Sprintf("10.77.%d.2", subnetNumber(host)) }

// routerAddressFor returns the address at which host reaches this process.
func routerAddressFor(host string) string { return fmt.Sprintf("10.77.%d.1", subnetNumber(host)) }

// runIP runs ip(8) commands, one per line, in this process's network namespace.
func runIP(lines string) error { return runIPInNamespace(nil, lines) }

func runIPInNamespace(ns *os.File, lines string) error {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(lines + "\n")
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := startInNamespace(ns, cmd); err != nil {
		return err
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("ip: %w: %s", err, bytes.TrimSpace(out.Bytes()))
	}
	return nil
}

// startInNamespace starts a command in network namespace ns, or in the current namespace if ns is
// nil. A child process inherits the namespace of the thread that starts it.
func startInNamespace(ns *os.File, cmd *exec.Cmd) error {
	if ns == nil {
		return cmd.Start()
	}
	return withRestoredNamespace(func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("setns: %w", err)
		}
		return cmd.Start()
	})
}

// withRestoredNamespace runs f on a locked thread and then restores the thread's network namespace.
func withRestoredNamespace(f func() error) error {
	runtime.LockOSThread()
	originalNS, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer originalNS.Close()
	err = f()
	if e := unix.Setns(int(originalNS.Fd()), unix.CLONE_NEWNET); e != nil {
		return errors.Join(err, e) // leave the thread locked, so that the runtime destroys it when the goroutine exits
	}
	runtime.UnlockOSThread()
	return err
}

// add creates a network namespace for host and connects it to the router.
func (n *netNamespaces) add(host string) error {
	var ns *os.File
	err := withRestoredNamespace(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		var err error
		ns, err = os.Open("/proc/thread-self/ns/net")
		return err
	})
	if err != nil {
		return fmt.Errorf("create a namespace for %s: %w", host, err)
	}
	n.namespaceByHost[host] = ns
	dev := "veth-" + host
	path := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.Fd())
	if err := runIP(fmt.Sprintf("link add %s type veth peer name eth0\nlink set eth0 netns %s\naddr add %s/24 dev %s\nlink set %s up",
		dev, path, routerAddressFor(host), dev, dev)); err != nil {
		return err
	}
	return runIPInNamespace(ns, fmt.Sprintf("link set lo up\naddr add %s/24 dev eth0\nlink set eth0 up\nroute add default via %s", namespaceIPOf(host), routerAddressFor(host)))
}

// applyBlockedLinks updates the routing rules to block exactly the given links. Links to and from
// clients are blocked by the proxies instead.
func (n *netNamespaces) applyBlockedLinks(cut, cutUDP map[directedLink]bool) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	want := map[string]bool{}
	rule := func(l directedLink, more string) {
		if n.namespaceByHost[l.from] != nil && n.namespaceByHost[l.to] != nil {
			want[fmt.Sprintf("pref 100 from %s to %s%s blackhole", namespaceIPOf(l.from), namespaceIPOf(l.to), more)] = true
		}
	}
	for l := range cut {
		rule(l, "")
	}
	for l := range cutUDP {
		rule(l, " ipproto udp")
	}
	var lines []string
	for r := range n.activeRoutingRules {
		if !want[r] {
			lines = append(lines, "rule del "+r)
		}
	}
	for r := range want {
		if !n.activeRoutingRules[r] {
			lines = append(lines, "rule add "+r)
		}
	}
	n.activeRoutingRules = want
	if len(lines) == 0 {
		return nil
	}
	slices.Sort(lines) // "add" sorts before "del", so new rules are in place before old ones are removed
	return runIP(strings.Join(lines, "\n"))
}
