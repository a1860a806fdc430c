package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/syncs"
)

// size is the number of members.
const size = 3

// clusters counts the clusters so far. Each has addresses of its own.
var clusters atomic.Int32

// equipment defines which faults can be injected into a cluster. Each kind adds some latency, so each
// row of the results enables only the kinds that it needs.
type equipment struct{ network, disks bool }

// cluster is three members with default flags.
type cluster struct {
	server
	number  int
	dir     string
	members [size]*starter.Process
	// network and disks are nil unless they were requested.
	network *network
	disks   *[size]syncs.Disk
}

// startCluster returns when each member has acknowledged a write.
func startCluster(s server, with equipment) (_ *cluster, err error) {
	c := &cluster{server: s, number: int(clusters.Add(1))}
	if c.dir, err = os.MkdirTemp("", "failover"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	if with.disks {
		c.disks = new([size]syncs.Disk)
	}
	if with.network {
		if c.network, err = newNetwork(c.number); err != nil {
			return nil, err
		}
	}
	return c, c.revive()
}

func (c *cluster) settings(member int) starter.Member {
	name, host := fmt.Sprint("m", member), fmt.Sprintf("127.%d.%d.%d", c.number>>8, c.number&255, member+1)
	if c.network != nil {
		host = c.network.address(member)
	}
	return starter.Member{Name: name, DataDir: filepath.Join(c.dir, name), Addr: host + ":2379", PeerAddr: host + ":2380"}
}

func (c *cluster) endpoint(member int) string { return c.settings(member).URL() }

func (c *cluster) log(name any) string {
	dir := c.dir
	if *logs != "" {
		dir = *logs
	}
	return filepath.Join(dir, fmt.Sprintf("%s-%d-%v.log", c.name, c.number, name))
}

func (c *cluster) start(member int) (err error) {
	var command []string
	if c.network != nil {
		command = c.network.enter(member)
	}
	initial := starter.InitialCluster(c.settings(0), c.settings(1), c.settings(2))
	command = slices.Concat(command, []string{c.bin.Path}, c.bin.Prefix, c.settings(member).Flags(initial))
	var prepare func() error
	if c.disks != nil {
		prepare = c.disks[member].Attach
	}
	c.members[member], err = logged(c.log(member), command, prepare)
	return err
}

// revive starts the members that are not running, and waits until each member has acknowledged a
// write.
func (c *cluster) revive() error {
	for i, p := range c.members {
		if p == nil || !p.Running() {
			if err := c.start(i); err != nil {
				return err
			}
		}
	}
	return parallel(size, func(i int) error {
		err := until(func() error {
			// gRPC would wait a second after a refused connection.
			if err := listens(c.endpoint(i)); err != nil {
				return err
			}
			return c.ask(i, func(ctx context.Context, client *clientv3.Client) error {
				_, err := client.Put(ctx, "ready", "")
				return err
			})
		})
		if err != nil {
			return fmt.Errorf("member %d does not serve: %w\n%s", i, err, c.members[i].Report())
		}
		return nil
	})
}

// listens checks that a connection is accepted.
func listens(url string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return starter.Listens("tcp", strings.TrimPrefix(url, "http://"))(ctx)
}

// client connects to these members. It has the default retries, so its errors are those that an application sees.
func (c *cluster) client(members ...int) (*clientv3.Client, error) {
	config := clientv3.Config{Logger: zap.NewNop()}
	for _, member := range members {
		config.Endpoints = append(config.Endpoints, c.endpoint(member))
	}
	return clientv3.New(config)
}

// ask makes a call with a short timeout over a new connection.
func (c *cluster) ask(member int, call func(context.Context, *clientv3.Client) error) error {
	client, err := c.client(member)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return call(ctx, client)
}

// view is what all members agree on.
type view struct {
	leader int
	term   uint64
	ids    [size]uint64
}

// agree waits until all members report the same leader and term.
func (c *cluster) agree() (v view, err error) {
	err = until(func() error {
		var all [size]*clientv3.StatusResponse
		for i := range size {
			err := c.ask(i, func(ctx context.Context, client *clientv3.Client) (err error) {
				all[i], err = client.Status(ctx, c.endpoint(i))
				return err
			})
			if err != nil {
				return err
			}
			if all[i].Leader != all[0].Leader || all[i].RaftTerm != all[0].RaftTerm {
				return errors.New("the members disagree about the leader")
			}
			v.ids[i] = all[i].Header.MemberId
		}
		if v.leader, v.term = slices.Index(v.ids[:], all[0].Leader), all[0].RaftTerm; v.leader < 0 {
			return errors.New("there is no leader")
		}
		return nil
	})
	return v, err
}

func (c *cluster) close() {
	for _, p := range c.members {
		if p != nil {
			p.Kill()
		}
	}
	if c.network != nil {
		c.network.close()
	}
	_ = os.RemoveAll(c.dir)
}

// others returns all members but one.
func others(member int) []int { return []int{(member + 1) % size, (member + 2) % size} }
