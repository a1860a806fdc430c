package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	waitBesideRead  = "longest wait of other clients, ms"
	waitBesideWrite = "the same if the Txn also writes, ms"
	txnTime         = "the Txn itself, without a write, ms"
	txnElections    = "elections"
	// batch is the servers' default limit of operations in a transaction.
	batch = 128
)

var ofTxn = []string{waitBesideRead, waitBesideWrite, txnTime, txnElections}

// largeTxn sends the leader transactions whose compares each cover all keys.
func largeTxn(s server) (result, error) {
	c, err := startCluster(s, equipment{})
	if err != nil {
		return result{}, err
	}
	defer c.close()
	if err := fill(c); err != nil {
		return result{}, err
	}
	var all []figures
	for range *runs {
		measured, err := runTrial(c, func() {}, func(t *trial) (_ figures, err error) {
			f := figures{}
			if f[waitBesideRead], f[txnTime], err = t.compareAll(); err != nil {
				return nil, err
			}
			if f[waitBesideWrite], _, err = t.compareAll(clientv3.OpPut("compared", "")); err != nil {
				return nil, err
			}
			after, err := t.agree()
			f[txnElections] = float64(after.term - t.term)
			return f, err
		})
		if err != nil {
			return result{}, err
		}
		all = append(all, measured)
	}
	return result{Figures: summarize(all, median), Extent: fmt.Sprintf("%d keys, median of %d", *keys, *runs)}, nil
}

// compareAll returns the longest wait of the other clients, and the duration of the transaction.
func (t *trial) compareAll(then ...clientv3.Op) (wait, took float64, err error) {
	compares := slices.Repeat([]clientv3.Cmp{clientv3.Compare(clientv3.Value("key/"), "=", "value").WithPrefix()}, 16)
	ctx, cancel := context.WithTimeout(t.ctx, 2*time.Minute)
	defer cancel()
	begun := time.Now()
	reply, err := t.clients[t.leader].Txn(ctx).If(compares...).Then(then...).Commit()
	took = milliseconds(time.Since(begun))
	// A write that takes longer than the server's timeout is applied nevertheless.
	if err != nil && (len(then) == 0 || !timedOut(err)) {
		return 0, 0, err
	}
	if err == nil && !reply.Succeeded {
		return 0, 0, errors.New("the compares have failed")
	}
	if err := served(t.all(), time.Now()); err != nil {
		return 0, 0, err
	}
	return longestWait(t.all(), begun), took, nil
}

func timedOut(err error) bool { return strings.Contains(err.Error(), "request timed out") }

func fill(c *cluster) error {
	v, err := c.agree()
	if err != nil {
		return err
	}
	client, err := c.client(v.leader)
	if err != nil {
		return err
	}
	defer client.Close()
	const workers = 8
	return parallel(workers, func(worker int) error {
		for first := worker * batch; first < *keys; first += workers * batch {
			var puts []clientv3.Op
			for key := first; key < min(first+batch, *keys); key++ {
				puts = append(puts, clientv3.OpPut(fmt.Sprintf("key/%08d", key), "value"))
			}
			err := until(func() error {
				ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
				defer cancel()
				_, err := client.Txn(ctx).Then(puts...).Commit()
				return err
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}
