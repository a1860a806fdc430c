package harness

import "net"

// Placement defines where a member of a [Cluster] runs, and at which address others find it. The zero
// value stands for free ports of the loopback interface.
type Placement struct {
	// Host is an address that only this member uses, so that all its ports are free.
	Host string
	// Command is put in front of the member's command line. It must exec the member, because signals
	// are sent to this process.
	Command []string
	// Front receives the member's peer address as HOST:PORT. It returns the address that is advertised
	// instead.
	Front func(peer string) string
}

// move changes the ports according to the Placement.
func (p Placement) move(at *slot) {
	if p.Host != "" {
		for to, port := range map[*string]string{&at.Addr: "2379", &at.PeerAddr: "2380", &at.metrics: "2381"} {
			*to = net.JoinHostPort(p.Host, port)
		}
	}
	if p.Front != nil {
		at.PeerFront = p.Front(at.PeerAddr)
	}
}
