package recovery

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"

	"mainstay.dev/tests/interop/suite/harness"
)

// prefix is the prefix of the watched keys.
const prefix = "maps/"

// source lists and watches keys like the Kubernetes API server. A list has a revision, and a watch
// continues after it.
type source struct{ client *clientv3.Client }

// object converts a key to a Kubernetes object.
func object(key string, revision int64) *corev1.ConfigMap {
	meta := metav1.ObjectMeta{Name: key[len(prefix):], ResourceVersion: strconv.FormatInt(revision, 10)}
	return &corev1.ConfigMap{ObjectMeta: meta}
}

func (s source) List(metav1.ListOptions) (runtime.Object, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	found, err := s.client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	list := &corev1.ConfigMapList{ListMeta: metav1.ListMeta{ResourceVersion: strconv.FormatInt(found.Header.Revision, 10)}}
	for _, kv := range found.Kvs {
		list.Items = append(list.Items, *object(string(kv.Key), kv.ModRevision))
	}
	return list, nil
}

// IsWatchListSemanticsUnSupported reports that this source cannot stream lists through watches.
func (source) IsWatchListSemanticsUnSupported() bool { return true }

func (s source) Watch(options metav1.ListOptions) (watch.Interface, error) {
	revision, err := strconv.ParseInt(options.ResourceVersion, 10, 64)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	events := make(chan watch.Event)
	proxy := watch.NewProxyWatcher(events)
	go func() {
		defer cancel()
		defer close(events)
		send := func(event watch.Event) bool {
			select {
			case events <- event:
				return true
			case <-proxy.StopChan():
				return false
			}
		}
		go func() { <-proxy.StopChan(); cancel() }()
		for reply := range s.client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(revision+1)) {
			if err := reply.Err(); err != nil {
				status := apierrors.NewInternalError(err).Status()
				if reply.CompactRevision != 0 {
					status = apierrors.NewResourceExpired(err.Error()).Status()
				}
				send(watch.Event{Type: watch.Error, Object: &status})
				return
			}
			for _, event := range reply.Events {
				kind := watch.Modified
				switch {
				case event.Type == clientv3.EventTypeDelete:
					kind = watch.Deleted
				case event.IsCreate():
					kind = watch.Added
				}
				if !send(watch.Event{Type: kind, Object: object(string(event.Kv.Key), event.Kv.ModRevision)}) {
					return
				}
			}
		}
	}()
	return proxy, nil
}

// TestWatcherNoticesARestore connects a client-go cache to a member. After an older state has been
// restored with default options, the cache must list the keys again, and remove those that the
// backup does not contain.
func TestWatcherNoticesARestore(t *testing.T) {
	t.Parallel()
	ours, backup := target(t), filepath.Join(t.TempDir(), "backup")
	server := harness.Start(t, ours, harness.Options{})
	put(t, server.Client(t), prefix+"old")
	mainstay(t, "backup", "now", "--endpoints", server.Addr, "--to", backup)

	client, err := clientv3.New(clientv3.Config{Endpoints: []string{server.Addr}, DialTimeout: limit})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	store := cache.NewStore(cache.MetaNamespaceKeyFunc)
	reflector := cache.NewReflector(source{client}, &corev1.ConfigMap{}, store, 0)
	ended := make(chan struct{})
	t.Cleanup(func() { close(ended) })
	go reflector.Run(ended)
	shows := func(wanted ...string) {
		t.Helper()
		until(t, "a cache with these keys alone", func(context.Context) bool {
			keys := store.ListKeys()
			slices.Sort(keys)
			return slices.Equal(keys, wanted)
		})
	}
	shows("old")
	for _, key := range []string{"lost", "newer"} {
		put(t, server.Client(t), prefix+key)
	}
	shows("lost", "newer", "old")

	server.Kill()
	if err := os.RemoveAll(server.DataDir); err != nil {
		t.Fatal(err)
	}
	mainstay(t, "restore", "--from", backup, "--data-dir", server.DataDir)
	again := server.StartAgain(t)
	shows("old")
	put(t, again.Client(t), prefix+"next")
	shows("next", "old")
}
