package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

// pair is a key and its value, in the form that an informer needs.
type pair struct {
	metav1.TypeMeta
	metav1.ObjectMeta
	value []byte
}

func (p *pair) DeepCopyObject() runtime.Object {
	other := *p
	return &other
}

type pairs struct {
	metav1.TypeMeta
	metav1.ListMeta
	Items []pair
}

func (p *pairs) DeepCopyObject() runtime.Object {
	other := *p
	return &other
}

func made(key, value []byte, revision int64) *pair {
	meta := metav1.ObjectMeta{Name: string(key), ResourceVersion: strconv.FormatInt(revision, 10)}
	return &pair{ObjectMeta: meta, value: value}
}

// delays is a histogram in steps of 5 %.
type delays struct {
	sync.Mutex
	steps [512]int
	count int
}

const step = 1.05

func (d *delays) add(value []byte) {
	text, _, _ := strings.Cut(string(value[:min(len(value), 32)]), " ")
	sent, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return
	}
	micros := max(1, (time.Now().UnixNano()-sent)/1000)
	d.Lock()
	defer d.Unlock()
	d.steps[min(len(d.steps)-1, int(math.Log(float64(micros))/math.Log(step)))]++
	d.count++
}

// part returns a quantile in microseconds.
func (d *delays) part(part float64) int {
	left := int(float64(d.count) * part)
	for at, count := range d.steps {
		if left < count {
			return int(math.Pow(step, float64(at)))
		}
		left -= count
	}
	return 0
}

// informer reads through an informer with args[2] handlers, or through a plain watch if that number
// is 0.
func informer(args []string) error {
	address, prefix := args[0], args[1]
	watchers, err := strconv.Atoi(args[2])
	if err != nil {
		return err
	}
	seconds, err := strconv.Atoi(args[3])
	if err != nil {
		return err
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, MaxCallRecvMsgSize: math.MaxInt32})
	if err != nil {
		return err
	}
	seen := &delays{}
	if watchers == 0 {
		go func() {
			for response := range client.Watch(context.Background(), prefix, clientv3.WithPrefix()) {
				for _, event := range response.Events {
					seen.add(event.Kv.Value)
				}
			}
		}()
	} else if err := follow(client, prefix, watchers, seen); err != nil {
		return err
	}
	fmt.Println("ready")
	time.Sleep(time.Duration(seconds) * time.Second)
	seen.Lock()
	defer seen.Unlock()
	fmt.Println(seen.count, seen.part(0.5), seen.part(0.99))
	_, err = io.ReadAll(os.Stdin)
	return err
}

func follow(client *clientv3.Client, prefix string, watchers int, seen *delays) error {
	lister := &cache.ListWatch{
		ListFunc: func(metav1.ListOptions) (runtime.Object, error) {
			response, err := client.Get(context.Background(), prefix, clientv3.WithPrefix())
			if err != nil {
				return nil, err
			}
			all := &pairs{ListMeta: metav1.ListMeta{ResourceVersion: strconv.FormatInt(response.Header.Revision, 10)}}
			for _, kv := range response.Kvs {
				all.Items = append(all.Items, *made(kv.Key, kv.Value, kv.ModRevision))
			}
			return all, nil
		},
		WatchFunc: func(options metav1.ListOptions) (watch.Interface, error) {
			revision, err := strconv.ParseInt(options.ResourceVersion, 10, 64)
			if err != nil {
				return nil, err
			}
			ctx, cancel := context.WithCancel(context.Background())
			events := client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(revision+1))
			passed := make(chan watch.Event)
			go func() {
				defer close(passed)
				for response := range events {
					for _, event := range response.Events {
						kind := watch.Modified
						if event.Type == clientv3.EventTypeDelete {
							kind = watch.Deleted
						} else if event.IsCreate() {
							kind = watch.Added
						}
						select {
						case passed <- watch.Event{Type: kind, Object: made(event.Kv.Key, event.Kv.Value, event.Kv.ModRevision)}:
						case <-ctx.Done():
							return
						}
					}
				}
			}()
			return &stream{passed, cancel}, nil
		},
	}
	shared := cache.NewSharedIndexInformer(lister, &pair{}, 0, cache.Indexers{})
	var synced []cache.InformerSynced
	for range watchers {
		handler := cache.ResourceEventHandlerFuncs{
			UpdateFunc: func(_, now any) { seen.add(now.(*pair).value) },
		}
		registered, err := shared.AddEventHandler(handler)
		if err != nil {
			return err
		}
		synced = append(synced, registered.HasSynced)
	}
	go shared.Run(context.Background().Done())
	// Each handler first receives the existing objects, and then the changes.
	if !cache.WaitForCacheSync(context.Background().Done(), synced...) {
		return errors.New("it does not come to the end of the list")
	}
	return nil
}

type stream struct {
	events chan watch.Event
	cancel context.CancelFunc
}

func (s *stream) ResultChan() <-chan watch.Event { return s.events }
func (s *stream) Stop()                          { s.cancel() }
