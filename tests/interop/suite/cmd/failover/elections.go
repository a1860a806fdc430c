package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"
)

const (
	electionCount = "elections"
	putCount      = "acknowledged puts"
)

var ofElections = []string{electionCount, putCount}

// disturbance injects faults into a cluster until the context ends. Its random choices are the same for both servers.
type disturbance func(ctx context.Context, c *cluster, leader int) error

// elections counts the terms that begin during a disturbance, under a light load.
func elections(with equipment, disturb disturbance) func(server) (result, error) {
	return func(s server) (result, error) {
		c, err := startCluster(s, with)
		if err != nil {
			return result{}, err
		}
		defer c.close()
		l, err := startLoad(c, 100*time.Millisecond)
		if err != nil {
			return result{}, err
		}
		defer l.stop()
		before, err := c.agree()
		if err != nil {
			return result{}, err
		}
		begun := time.Now()
		ctx, cancel := context.WithTimeout(l.ctx, *duration)
		defer cancel()
		if err := disturb(ctx, c, before.leader); err != nil {
			return result{}, err
		}
		<-ctx.Done()
		puts := len(waitsOf(l.writers, begun))
		if c.network != nil {
			c.network.set(faults{})
		}
		after, err := c.agree()
		counted := figures{electionCount: float64(after.term - before.term), putCount: float64(puts)}
		return result{Figures: counted, Extent: fmt.Sprintf("in %.0f s", duration.Seconds())}, err
	}
}

func loss(_ context.Context, c *cluster, _ int) error {
	c.network.set(faults{loss: 0.05})
	return nil
}

func jitter(_ context.Context, c *cluster, _ int) error {
	c.network.set(faults{jitter: 200 * time.Millisecond})
	return nil
}

func flap(ctx context.Context, c *cluster, leader int) error {
	for random := rand.New(rand.NewPCG(1, 0)); ctx.Err() == nil; {
		c.network.isolate(others(leader)[0])
		sleep(ctx, 0.2+2.8*random.Float64())
		c.network.set(faults{})
		sleep(ctx, 0.2+2.8*random.Float64())
	}
	return nil
}

func crashLoop(ctx context.Context, c *cluster, leader int) error {
	follower := others(leader)[0]
	for random := rand.New(rand.NewPCG(1, 0)); ctx.Err() == nil; {
		c.members[follower].Kill()
		sleep(ctx, random.Float64())
		if err := c.start(follower); err != nil {
			return err
		}
		sleep(ctx, 0.2+2.8*random.Float64())
	}
	return nil
}

// starve lets each member run for 30 ms at a time. The pauses have an exponential distribution with a
// mean of 270 ms, so that one in forty is longer than the election timeout.
func starve(ctx context.Context, c *cluster, leader int) error {
	return parallel(size, func(offset int) error {
		member := c.members[(leader+offset)%size]
		for random := rand.New(rand.NewPCG(1, uint64(offset))); ctx.Err() == nil; {
			if err := member.Signal(syscall.SIGSTOP); err != nil {
				return err
			}
			sleep(ctx, 0.27*random.ExpFloat64())
			if err := member.Signal(syscall.SIGCONT); err != nil {
				return err
			}
			sleep(ctx, 0.03)
		}
		return nil
	})
}

// starveLeader stops the current leader for 0.1 to 1.5 s at a time. Its followers keep running, so they
// notice each pause.
func starveLeader(ctx context.Context, c *cluster, _ int) error {
	for random := rand.New(rand.NewPCG(1, 0)); ctx.Err() == nil; {
		v, err := c.agree()
		if err != nil {
			return err
		}
		leader := c.members[v.leader]
		if err := leader.Signal(syscall.SIGSTOP); err != nil {
			return err
		}
		sleep(ctx, 0.1+1.4*random.Float64())
		if err := leader.Signal(syscall.SIGCONT); err != nil {
			return err
		}
		sleep(ctx, 0.2)
	}
	return nil
}

func sleep(ctx context.Context, seconds float64) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Duration(seconds * float64(time.Second))):
	}
}
