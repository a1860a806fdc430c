package costly

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"mainstay.dev/tests/interop/suite/harness"
)

// probePause is the time between two calls of a probe.
const probePause = 2 * time.Millisecond

// Waits contains the longest times that the probes have waited for an answer.
type Waits struct {
	Read, Renewal time.Duration
}

// ProbeVariable contains the task of a process that only probes.
const ProbeVariable = "COSTLY_PROBE"

// Task is what a probing process does.
type Task struct {
	Address, Token string
	Lease          int64
}

// Probe makes serializable reads and renews a lease while work runs. It does that in a copy of this
// program, whose main function must call [RunProbe]: a client that receives a gigabyte pauses to
// collect garbage, which must not count as server latency.
func Probe(ctx context.Context, task Task, work func()) (waits Waits, err error) {
	text, err := json.Marshal(task)
	if err != nil {
		return waits, err
	}
	child := exec.CommandContext(ctx, os.Args[0])
	child.Env, child.Stderr = append(os.Environ(), ProbeVariable+"="+string(text)), os.Stderr
	input, inputErr := child.StdinPipe()
	output, outputErr := child.StdoutPipe()
	if err := errors.Join(inputErr, outputErr); err != nil {
		return waits, err
	}
	if err := child.Start(); err != nil {
		return waits, err
	}
	reports := json.NewDecoder(output)
	// The first report signals that the probes are running. Closing their input stops them.
	if err = reports.Decode(&waits); err == nil {
		work()
		err = errors.Join(input.Close(), reports.Decode(&waits))
	}
	return waits, errors.Join(err, child.Wait())
}

// RunProbe does the task in text until standard input ends.
func RunProbe(text string) error {
	var task Task
	if err := json.Unmarshal([]byte(text), &task); err != nil {
		return err
	}
	client, err := harness.Dial(task.Address)
	if err != nil {
		return err
	}
	ctx, reports := context.Background(), json.NewEncoder(os.Stdout)
	if task.Token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, task.Token)
	}
	var waitErr error
	waits, err := probe(ctx, client, task.Lease, func() {
		if waitErr = reports.Encode(Waits{}); waitErr == nil {
			_, waitErr = io.Copy(io.Discard, os.Stdin)
		}
	})
	return errors.Join(err, waitErr, reports.Encode(waits))
}

func probe(ctx context.Context, client *harness.Client, lease int64, work func()) (Waits, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	renewals, err := client.Lease.LeaseKeepAlive(ctx)
	if err != nil {
		return Waits{}, err
	}
	read := func() error {
		_, err := client.KV.Range(ctx, &pb.RangeRequest{Key: []byte("mark"), Serializable: true})
		return err
	}
	renew := func() error {
		if err := renewals.Send(&pb.LeaseKeepAliveRequest{ID: lease}); err != nil {
			return err
		}
		reply, err := renewals.Recv()
		if err == nil && reply.TTL <= 0 {
			return errors.New("the lease has expired")
		}
		return err
	}
	var waits Waits
	var readErr, renewalErr error
	var group sync.WaitGroup
	done := make(chan struct{})
	group.Go(func() { waits.Read, readErr = longest(read, done) })
	group.Go(func() { waits.Renewal, renewalErr = longest(renew, done) })
	work()
	close(done)
	group.Wait()
	return waits, errors.Join(readErr, renewalErr)
}

// longest repeats a call until done is closed, and returns the longest time that it took.
func longest(call func() error, done <-chan struct{}) (slowest time.Duration, err error) {
	for {
		begun := time.Now()
		if err := call(); err != nil {
			return slowest, err
		}
		slowest = max(slowest, time.Since(begun))
		select {
		case <-done:
			return slowest, nil
		case <-time.After(probePause):
		}
	}
}
