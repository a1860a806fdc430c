package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"mainstay.dev/tests/interop/starter"
)

// outside is the port of a [network] that the clients are connected to.
const outside = size

// network is a switch for IP packets. Each member has a network namespace with a TUN device, so lost
// and late packets have their real effects on TCP. The clients' packets are never disturbed.
type network struct {
	number int
	// hosts are processes that keep the members' namespaces open.
	hosts   []*starter.Process
	devices []*os.File

	mu     sync.Mutex
	random *rand.Rand
	faults faults
}

// faults defines what happens to packets between members.
type faults struct {
	// loss is the probability that a packet is dropped.
	loss float64
	// jitter is the maximum delay. Packets between two members keep their order.
	jitter time.Duration
	// cut reports whether all packets between two members are dropped. It may be nil.
	cut func(a, b int) bool
}

type packet struct {
	data []byte
	due  time.Time
}

func newNetwork(number int) (*network, error) {
	n := &network{number: number, random: rand.New(rand.NewPCG(1, 1))}
	for port := range outside + 1 {
		if err := n.addPort(port); err != nil {
			n.close()
			return nil, err
		}
	}
	for port := range n.devices {
		go n.forward(port)
	}
	return n, nil
}

func (n *network) address(port int) string {
	return fmt.Sprintf("10.%d.%d.%d", n.number>>8, n.number&255, port+1)
}

// enter returns the command that runs another one in a member's namespace.
func (n *network) enter(member int) []string {
	return []string{"nsenter", "-t", fmt.Sprint(n.hosts[member].Pid()), "-n", "--"}
}

func (n *network) addPort(port int) error {
	name := fmt.Sprintf("n%dp%d", n.number, port)
	device, err := openTun(name)
	if err != nil {
		return fmt.Errorf("cannot create a TUN device: %w", err)
	}
	n.devices = append(n.devices, device)
	var enter []string
	if port != outside {
		cmd := exec.Command("sleep", "infinity")
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		host, err := starter.Start(cmd, starter.Options{})
		if err != nil {
			return err
		}
		n.hosts = append(n.hosts, host)
		if err := ip(nil, fmt.Sprintf("link set %s netns %d", name, host.Pid())); err != nil {
			return err
		}
		enter = n.enter(port)
	}
	return ip(enter, "link set lo up", fmt.Sprintf("address add %s/24 dev %s", n.address(port), name), "link set "+name+" up")
}

func openTun(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// forward passes on the packets of one port until the network is closed.
func (n *network) forward(from int) {
	var queues []chan packet
	for _, device := range n.devices {
		queue := make(chan packet, 4096)
		defer close(queue)
		queues = append(queues, queue)
		go func() {
			for p := range queue {
				time.Sleep(time.Until(p.due))
				_, _ = device.Write(p.data)
			}
		}()
	}
	buffer := make([]byte, 2048)
	for {
		length, err := n.devices[from].Read(buffer)
		if err != nil {
			return
		}
		// The last byte of an IPv4 header's destination is the switch port.
		if length < 20 || buffer[0]>>4 != 4 || buffer[19] == 0 || int(buffer[19]) > len(queues) {
			continue
		}
		to := int(buffer[19]) - 1
		if delay, lost := n.fate(from, to); !lost {
			queues[to] <- packet{append([]byte{}, buffer[:length]...), time.Now().Add(delay)}
		}
	}
}

func (n *network) fate(from, to int) (delay time.Duration, lost bool) {
	if from == outside || to == outside {
		return 0, false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.faults
	lost = n.random.Float64() < f.loss || f.cut != nil && (f.cut(from, to) || f.cut(to, from))
	return time.Duration(n.random.Float64() * float64(f.jitter)), lost
}

func (n *network) set(f faults) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults = f
}

// isolate drops all packets between a member and the others.
func (n *network) isolate(member int) {
	n.set(faults{cut: func(a, _ int) bool { return a == member }})
}

func (n *network) close() {
	for _, device := range n.devices {
		_ = device.Close()
	}
	for _, host := range n.hosts {
		host.Kill()
	}
}
