package readme

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"mainstay.dev/tests/interop/suite/harness"
)

const (
	writeInterval = time.Second
	writeTimeout  = 3 * time.Second
)

// record has the key of each acknowledged write. Its value contains the last part of the key.
type record []string

// writers write to the store as the user shop, and through the API server. Each write has a new connection, so that no open
// one hides the end of a certificate.
type writers struct {
	y       *year
	cancel  context.CancelFunc
	running sync.WaitGroup
	counts  [2]atomic.Int64
	records [2]record
}

func (y *year) startWriters() *writers {
	ctx, cancel := context.WithCancel(y.Context())
	w := &writers{y: y, cancel: cancel}
	for index, write := range []func(context.Context, int) (string, error){y.put, y.create} {
		w.running.Go(func() {
			for number := 0; ctx.Err() == nil; number++ {
				once, cancel := context.WithTimeout(context.Background(), writeTimeout)
				if key, err := write(once, number); err == nil {
					w.records[index] = append(w.records[index], key)
					w.counts[index].Add(1)
				}
				cancel()
				time.Sleep(writeInterval)
			}
		})
	}
	return w
}

// awaitProgress fails unless both kinds of write succeed.
func (w *writers) awaitProgress() {
	for index := range w.counts {
		before := w.counts[index].Load()
		insist(harness.Context(w.y.T, time.Minute), w.y.T, func() error {
			if w.counts[index].Load() == before {
				return fmt.Errorf("no write of the %s on day %d", []string{"shop", "API server"}[index], w.y.day())
			}
			return nil
		})
	}
}

func (w *writers) stop() record {
	w.cancel()
	w.running.Wait()
	return slices.Concat(w.records[:]...)
}

// dial connects to one of the three members.
func (y *year) dial(number int, user string) *harness.Client {
	secure := grpc.WithTransportCredentials(credentials.NewTLS(y.tlsConfig("certs/ca.crt", user)))
	client, err := harness.Dial(fmt.Sprintf("10.0.0.%d:2379", 1+number%3), secure)
	if err != nil {
		panic(err)
	}
	return client
}

func (y *year) put(ctx context.Context, number int) (string, error) {
	client := y.dial(number, "shop")
	defer client.Close()
	name := fmt.Sprint("order-", number)
	_, err := client.KV.Put(ctx, &pb.PutRequest{Key: []byte("shop/" + name), Value: []byte(name)})
	return "shop/" + name, err
}

func (y *year) create(ctx context.Context, number int) (string, error) {
	name := fmt.Sprint("order-", number)
	body := strings.NewReader(`{"metadata": {"name": "` + name + `"}}`)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://127.0.0.1:6443/api/v1/namespaces/default/configmaps", body)
	if err != nil {
		return "", err
	}
	request.Header = http.Header{"Authorization": {"Bearer token"}, "Content-Type": {"application/json"}}
	transport := &http.Transport{TLSClientConfig: y.tlsConfig("api/ca.crt", ""), DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		return "", fmt.Errorf("the API server answers %s", response.Status)
	}
	return "/registry/configmaps/default/" + name, nil
}

// row is a key with its value.
type row [2]string

// readAll returns what the writers have stored, from the first member.
func (y *year) readAll() []row {
	client := y.dial(0, "root")
	defer client.Close()
	var rows []row
	for _, prefix := range []string{"/registry/configmaps/default", "shop"} {
		reply, err := client.KV.Range(harness.Context(y.T, limit), &pb.RangeRequest{Key: []byte(prefix + "/"), RangeEnd: []byte(prefix + "0")})
		y.check(err)
		for _, kv := range reply.Kvs {
			rows = append(rows, row{string(kv.Key), string(kv.Value)})
		}
	}
	return rows
}

func (r record) check(t *testing.T, rows []row) {
	values := map[string]string{}
	for _, row := range rows {
		values[row[0]] = row[1]
	}
	for _, key := range r {
		if !strings.Contains(values[key], key[strings.LastIndex(key, "/")+1:]) {
			t.Errorf("the acknowledged write of %s is lost", key)
		}
	}
}
