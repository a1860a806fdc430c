package chart

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

const (
	// prefix begins each key that the test writes.
	prefix = "written-by-the-test/"
	// podsMax is the size of the largest cluster in these tests.
	podsMax = 5
	// callLimit is how long a client waits before it tries another member.
	callLimit = 10 * time.Second
	// connectTimeout is shorter, because a service can still lead to a pod that is gone, and then nothing answers.
	connectTimeout = time.Second
)

func dial(config *tls.Config, host string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if config != nil {
		security = credentials.NewTLS(config)
	}
	options = append(options, grpc.WithTransportCredentials(security), grpc.WithNoProxy())
	return grpc.NewClient("passthrough:///"+host+":2379", options...)
}

// call makes one call on a connection of its own.
func call[Client, Request, Reply any](
	config *tls.Config, host string, client func(grpc.ClientConnInterface) Client,
	method func(Client, context.Context, Request, ...grpc.CallOption) (Reply, error), request Request,
) (reply Reply, err error) {
	connection, err := dial(config, host)
	if err != nil {
		return reply, err
	}
	defer connection.Close()
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	return method(client(connection), ctx, request)
}

// writes puts new keys through the service, and asks every pod for its cluster id, until it is stopped.
type writes struct {
	*release
	stop func()

	mutex sync.Mutex
	// revisions has the revision of each acknowledged key.
	revisions map[string]int64
	// clusters maps each cluster id to the last host that reported it.
	clusters map[uint64]string
	// newest is the revision of the last acknowledged put, and failed counts the unacknowledged puts.
	newest, failed int64
	// last is the time of the last acknowledged put, and longestWait the longest time between two.
	last        time.Time
	longestWait time.Duration
}

func (r *release) startWrites() *writes {
	w := &writes{release: r, revisions: map[string]int64{}}
	w.resume()
	return w
}

// resume continues with a cluster that may have another id.
func (w *writes) resume() {
	w.clusters = map[uint64]string{}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	repeat := func(pause time.Duration, step func()) {
		running.Go(func() {
			for ctx.Err() == nil {
				step()
				time.Sleep(pause)
			}
		})
	}
	repeat(50*time.Millisecond, w.putSome)
	for i := range podsMax {
		repeat(time.Second, func() {
			if status, err := call(w.tls, w.host(i), pb.NewMaintenanceClient, pb.MaintenanceClient.Status, &pb.StatusRequest{}); err == nil {
				w.mutex.Lock()
				defer w.mutex.Unlock()
				w.clusters[status.Header.ClusterId] = w.pod(i)
			}
		})
	}
	w.stop = func() {
		cancel()
		running.Wait()
	}
	w.t.Cleanup(w.stop)
}

// putSome uses a new connection, which the service may route to another member.
func (w *writes) putSome() {
	connection, err := dial(w.tls, w.service(), grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: connectTimeout}))
	if err != nil {
		w.t.Error(err)
		return
	}
	defer connection.Close()
	for range 20 {
		// Only this goroutine changes w.revisions and w.failed.
		key := fmt.Sprintf("%s%d", prefix, int64(len(w.revisions))+w.failed)
		began := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), callLimit)
		reply, err := pb.NewKVClient(connection).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(key)})
		cancel()
		w.record(key, reply.GetHeader())
		if err != nil {
			if took := time.Since(began); took >= connectTimeout {
				w.t.Logf("a put has failed after %v: %v", took, err)
			}
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (w *writes) record(key string, header *pb.ResponseHeader) {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if header == nil {
		w.failed++
		return
	}
	if !w.last.IsZero() {
		w.longestWait = max(w.longestWait, time.Since(w.last))
	}
	w.last = time.Now()
	// A cluster that is recreated with the same flags has the same id, but not the same revisions.
	if header.Revision <= w.newest {
		w.t.Errorf("%s has the revision %d, after %d", key, header.Revision, w.newest)
	}
	w.revisions[key], w.newest, w.clusters[header.ClusterId] = header.Revision, header.Revision, "the service"
}

// takeLongestWait returns the longest time without an acknowledged put since the last call.
func (w *writes) takeLongestWait() time.Duration {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	longest := w.longestWait
	w.longestWait = 0
	return longest
}

func (w *writes) acknowledged() map[string]int64 {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return maps.Clone(w.revisions)
}

// check waits for the members and for further writes. Then each member must have every acknowledged write, and all
// answers must have come from the same cluster.
func (w *writes) check(replicas int) {
	w.t.Helper()
	w.settle(replicas)
	before := len(w.acknowledged())
	w.Await("writes", func() error {
		if count := len(w.acknowledged()) - before; count < 20 {
			return fmt.Errorf("only %d have succeeded", count)
		}
		return nil
	})
	expected := w.acknowledged()
	for i := range replicas {
		var found *pb.RangeResponse
		w.Await("the keys", func() (err error) {
			found, err = call(w.tls, w.host(i), pb.NewKVClient, pb.KVClient.Range, &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefix + "~")})
			return err
		})
		lost := maps.Clone(expected)
		for _, pair := range found.Kvs {
			if key := string(pair.Key); string(pair.Value) == key && pair.ModRevision == lost[key] {
				delete(lost, key)
			}
		}
		if len(lost) > 0 {
			w.t.Fatalf("%s lacks %d of %d acknowledged writes", w.pod(i), len(lost), len(expected))
		}
	}
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if len(w.clusters) != 1 {
		w.t.Fatalf("several clusters have answered: %v", w.clusters)
	}
	w.t.Logf("%d members have all %d acknowledged writes; %d puts have failed", replicas, len(expected), w.failed)
}
