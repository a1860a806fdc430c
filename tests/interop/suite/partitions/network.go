package partitions

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// noNetwork is the reason why there are no network namespaces, or nil if there are.
var noNetwork error

// networks is the number of networks so far. Each has its own subnet.
var networks atomic.Int32

// network connects hosts through the router.
type network struct {
	t      testing.TB
	number int
	hosts  []host
	// dropped contains the links that drop packets. Links are identified by the positions of their
	// hosts.
	dropped map[link]bool
}

// host is a network namespace with one address. A process keeps the namespace open until its
// standard input is closed.
type host struct {
	addr   string
	holder *exec.Cmd
	stdin  io.Closer
}

// link is the connection from one host to another, in one direction.
type link struct{ from, to int }

// openRouter makes the network namespace of this process forward packets. This namespace is separate
// from the host's and has no connection to other networks.
func openRouter() error {
	if err := ip("link set lo up"); err != nil {
		return err
	}
	return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0)
}

// newNetwork creates hosts that exist until the end of the test.
func newNetwork(t testing.TB, hosts int) *network {
	t.Helper()
	n := &network{t: t, number: int(networks.Add(1)), dropped: map[link]bool{}}
	for i := range hosts {
		h, err := n.newHost(i)
		if h.holder != nil {
			// The namespace and its interfaces disappear when its last process exits.
			t.Cleanup(func() { _, _ = h.stdin.Close(), h.holder.Wait() })
		}
		if err != nil {
			t.Fatal(err)
		}
		n.hosts = append(n.hosts, h)
	}
	t.Cleanup(n.heal)
	return n
}

func (n *network) newHost(i int) (host, error) {
	h := host{addr: fmt.Sprintf("10.77.%d.%d", n.number, i+1), holder: exec.Command("cat")}
	h.holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	var err error
	if h.stdin, err = h.holder.StdinPipe(); err != nil {
		return host{}, err
	}
	if err := h.holder.Start(); err != nil {
		return host{}, err
	}
	router, cable := fmt.Sprintf("10.77.%d.254", n.number), fmt.Sprintf("n%dh%d", n.number, i)
	err = ip(
		fmt.Sprintf("link add %s type veth peer name eth0 netns %d", cable, h.holder.Process.Pid),
		fmt.Sprintf("address add %s/32 dev %s", router, cable),
		fmt.Sprintf("link set %s up", cable),
		fmt.Sprintf("route add %s/32 dev %s src %s", h.addr, cable, router),
	)
	if err != nil {
		return h, err
	}
	return h, run(h.enter("ip", "-batch", "-"),
		"link set lo up",
		fmt.Sprintf("address add %s/32 dev eth0", h.addr),
		"link set eth0 up",
		fmt.Sprintf("route add %s/32 dev eth0", router),
		fmt.Sprintf("route add default via %s", router),
	)
}

// enter prefixes a command so that it runs in the host's namespace.
func (h host) enter(command ...string) []string {
	return append([]string{"nsenter", "-t", fmt.Sprint(h.holder.Process.Pid), "-n", "--"}, command...)
}

// placements returns a [harness.Placement] for a member on each host.
func (n *network) placements() []harness.Placement {
	var placements []harness.Placement
	for _, h := range n.hosts {
		placements = append(placements, harness.Placement{Host: h.addr, Command: h.enter()})
	}
	return placements
}

// loopback returns a [harness.Placement] on the loopback interface for each member. If the test runs in its
// own network namespace, each member gets its own address, so that no other process can take its ports
// while it is down.
func loopback(members int) []harness.Placement {
	placements := make([]harness.Placement, members)
	if noNetwork == nil {
		number := networks.Add(1)
		for i := range placements {
			placements[i].Host = fmt.Sprintf("127.77.%d.%d", number, i+1)
		}
	}
	return placements
}

// drop makes these links drop all packets, and all other links forward them.
func (n *network) drop(links ...link) {
	n.t.Helper()
	want := map[link]bool{}
	var lines []string
	for _, l := range links {
		if !want[l] && !n.dropped[l] {
			lines = append(lines, "rule add "+n.rule(l))
		}
		want[l] = true
	}
	for l := range n.dropped {
		if !want[l] {
			lines = append(lines, "rule del "+n.rule(l))
		}
	}
	n.dropped = want
	if err := ip(lines...); err != nil {
		n.t.Fatal(err)
	}
}

// heal makes all links forward packets.
func (n *network) heal() { n.drop() }

func (n *network) rule(l link) string {
	return fmt.Sprintf("from %s to %s blackhole", n.hosts[l.from].addr, n.hosts[l.to].addr)
}

// ip runs commands of iproute2 in the router.
func ip(lines ...string) error {
	if len(lines) == 0 {
		return nil
	}
	return run([]string{"ip", "-batch", "-"}, lines...)
}

// run runs a command with these lines as its standard input.
func run(command []string, lines ...string) error {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s with %q: %w\n%s", strings.Join(command, " "), lines, err, out.String())
	}
	return nil
}
