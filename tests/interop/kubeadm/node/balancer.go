package node

import (
	"io"
	"net"
	"testing"
	"time"
)

// Balancer is the address of the load balancer of a [ControlPlane] that has one.
const Balancer = Address + ":7443"

// balance passes connections to the API servers of all nodes in turn, and skips those that are down.
func balance(t *testing.T) {
	listener, err := net.Listen("tcp", Balancer)
	must(t, err)
	relay := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	serve := func(client net.Conn, round int) {
		defer client.Close()
		for attempt := range hostsMax {
			if server, err := net.DialTimeout("tcp", AddressOf((round+attempt)%hostsMax)+":6443", time.Second); err == nil {
				go relay(server, client)
				relay(client, server)
				return
			}
		}
	}
	// This goroutine runs until the namespaces are destroyed.
	go func() {
		for round := 0; ; round++ {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go serve(client, round)
		}
	}()
}
