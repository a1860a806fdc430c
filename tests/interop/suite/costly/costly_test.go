package costly

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"mainstay.dev/tests/interop/suite/harness"
)

const probeLease, dataLease = 1, 2

func TestMain(m *testing.M) {
	if task := os.Getenv(ProbeVariable); task == "" {
		m.Run()
	} else if err := RunProbe(task); err != nil {
		log.Fatal(err)
	}
}

func TestManyKeys(t *testing.T) {
	keys, measured := size(t, "COSTLY_KEYS", 4500)
	r := start(t, measured)
	data := Data{Keys: keys, ValueBytes: 100}
	r.fill(data)
	r.send(Reads(data), nil)
	r.send(Deletions(data)[:1], Watches())
}

func TestManyKeysOfALease(t *testing.T) {
	keys, measured := size(t, "COSTLY_KEYS", 4500)
	r := start(t, measured)
	data := Data{Keys: keys, ValueBytes: 100, Lease: dataLease}
	r.fill(data)
	r.send(OfLease(data), nil)
}

func TestLargeValues(t *testing.T) {
	values, measured := size(t, "COSTLY_VALUES", 17)
	r := start(t, measured)
	data := Data{Keys: values, ValueBytes: 1 << 20}
	r.fill(data)
	r.send(Reads(data), nil)
	r.send(Deletions(data)[:1], Watches())
	r.send(Deletions(data)[1:], nil)
}

// The caller must not be told to retry.
func TestTooManyOperations(t *testing.T) {
	t.Parallel()
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		client := harness.Start(t, bin, harness.Options{}).Client(t)
		request := &pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{{}}, 700_000)}
		_, err := client.KV.Txn(harness.Context(t, time.Minute), request)
		if rpctypes.Error(err) != rpctypes.ErrTooManyOps {
			t.Fatal(err)
		}
	})
}

// If the allocator reserved all the memory that the limit allows, none would be left for thread stacks.
func TestStartsUnderACapJustAboveAGibibyte(t *testing.T) {
	t.Parallel()
	for _, mib := range []int{1100, 1200} {
		harness.StartPlacedCluster(t, nil, []harness.Placement{capped(mib)}, harness.MustTarget(t))
	}
}

func capped(mib int) harness.Placement {
	if mib == 0 {
		return harness.Placement{}
	}
	return harness.Placement{Command: []string{"sh", "-c", fmt.Sprintf(`ulimit -d %d && exec "$@"`, mib<<10), "sh"}}
}

// size returns the number in a variable, and whether it is set.
func size(t *testing.T, name string, usual int) (int, bool) {
	text := os.Getenv(name)
	if text == "" {
		return usual, false
	}
	number, err := strconv.Atoi(text)
	if err != nil || number <= 0 {
		t.Fatalf("%s must be a positive number, not %q", name, text)
	}
	return number, true
}

// run is a cluster under test.
type run struct {
	t       *testing.T
	ctx     context.Context
	cluster *harness.Cluster
	probes  Task
	// ours is a client of the member that is probed. etcd is nil in a measurement.
	ours, etcd *harness.Client
	capMiB     int
	waitMax    time.Duration
}

func start(t *testing.T, measured bool) *run {
	members, _ := size(t, "COSTLY_MEMBERS", 1)
	waitMS, _ := size(t, "COSTLY_WAIT_MS", 0)
	r := &run{t: t, ctx: harness.Context(t, time.Hour), waitMax: time.Duration(waitMS) * time.Millisecond}
	r.capMiB, _ = size(t, "COSTLY_CAP_MIB", 0)
	// The harness would shorten the timeouts.
	args := []string{"--quota-backend-bytes=" + strconv.Itoa(64<<30), "--heartbeat-interval=100", "--election-timeout=1000"}
	// The ulimit also counts unused address space, so it only protects the machine. capMiB limits resident memory.
	placements, bins := []harness.Placement{capped(2 * r.capMiB)}, []harness.Binary{harness.MustTarget(t)}
	r.cluster = harness.StartPlacedCluster(t, args, slices.Repeat(placements, members), slices.Repeat(bins, members)...)
	leader, err := r.cluster.Leader(r.ctx)
	r.check(err)
	if os.Getenv("COSTLY_FOLLOWER") != "" {
		leader = (leader + 1) % members
	}
	member := r.cluster.Members[leader]
	r.ours, r.probes = member.Client(t), Task{Address: member.Addr, Lease: probeLease}
	if !measured {
		r.etcd = harness.Start(t, harness.MustEtcd(t, "3.7"), harness.Options{}).Client(t)
	}
	for _, client := range r.clients() {
		for _, id := range []int64{probeLease, dataLease} {
			_, err := client.Lease.LeaseGrant(r.ctx, &pb.LeaseGrantRequest{ID: id, TTL: 3600})
			r.check(err)
		}
	}
	return r
}

func (r *run) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *run) clients() []*harness.Client {
	if r.etcd == nil {
		return []*harness.Client{r.ours}
	}
	return []*harness.Client{r.ours, r.etcd}
}

func (r *run) fill(data Data) {
	writers, begun := 1, time.Now()
	if r.etcd == nil {
		writers = 4
	}
	for _, client := range r.clients() {
		r.check(data.Fill(r.ctx, client, writers))
	}
	r.t.Logf("%d keys of %d bytes written in %.1f s", data.Keys, data.ValueBytes, time.Since(begun).Seconds())
	if ranges, asked := size(r.t, "COSTLY_RANGES", 0); asked && r.etcd == nil {
		r.logIn(data, ranges)
	}
}

// logIn enables authentication. All later calls are those of a user whose permission for the keys
// is made of many ranges.
func (r *run) logIn(data Data, ranges int) {
	auth := r.ours.Auth
	must := func(_ any, err error) { r.check(err) }
	for _, name := range []string{"root", "user"} {
		must(auth.UserAdd(r.ctx, &pb.AuthUserAddRequest{Name: name, Password: name}))
		must(auth.RoleAdd(r.ctx, &pb.AuthRoleAddRequest{Name: name}))
		must(auth.UserGrantRole(r.ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
	}
	borders := [][]byte{First}
	for n := 1; n < ranges; n++ {
		borders = append(borders, Key(n*(data.Keys/ranges)))
	}
	borders = append(borders, End, []byte("marks"))
	for n, key := range borders[:len(borders)-1] {
		permission := &authpb.Permission{PermType: authpb.Permission_READWRITE, Key: key, RangeEnd: borders[n+1]}
		must(auth.RoleGrantPermission(r.ctx, &pb.AuthRoleGrantPermissionRequest{Name: "user", Perm: permission}))
	}
	must(auth.AuthEnable(r.ctx, &pb.AuthEnableRequest{}))
	login, err := auth.Authenticate(r.ctx, &pb.AuthenticateRequest{Name: "user", Password: "user"})
	r.check(err)
	r.ctx = metadata.AppendToOutgoingContext(r.ctx, rpctypes.TokenFieldNameGRPC, login.Token)
	r.probes.Token = login.Token
}

// send makes each request while the probes run. Each watch must receive one revision per request.
func (r *run) send(requests []Request, watches []*pb.WatchCreateRequest) {
	only, err := regexp.Compile(os.Getenv("COSTLY_ONLY"))
	r.check(err)
	for _, request := range requests {
		if !only.MatchString(request.Name) {
			continue
		}
		var ours answer
		term, begun := r.term(), time.Now()
		waits, err := Probe(r.ctx, r.probes, func() { ours = r.call(r.ours, request, watches) })
		took := time.Since(begun)
		if err != nil {
			r.t.Fatalf("%s: a probe has failed: %v", request.Name, err)
		}
		peak := 0
		for _, member := range r.cluster.Members {
			if !member.Running() {
				r.t.Fatalf("%s: a member has ended: %v", request.Name, member.ExitError())
			}
			_, memberPeak := member.Memory()
			peak = max(peak, memberPeak)
		}
		r.t.Logf("%-42s %6.2f s  read %5.1f ms  renewal %5.1f ms  peak %4d MiB  %s", request.Name, took.Seconds(),
			waits.Read.Seconds()*1e3, waits.Renewal.Seconds()*1e3, peak, ours.summary())
		if r.term() != term {
			r.t.Errorf("%s: the leader has lost its term", request.Name)
		}
		if r.waitMax > 0 && max(waits.Read, waits.Renewal) > r.waitMax {
			r.t.Errorf("%s: others have waited for more than %v", request.Name, r.waitMax)
		}
		if r.capMiB > 0 && peak > r.capMiB {
			r.t.Errorf("%s: a member has used %d MiB", request.Name, peak)
		}
		r.judge(request, ours, watches)
	}
}

func (r *run) term() uint64 {
	reply, err := r.ours.Maintenance.Status(r.ctx, &pb.StatusRequest{})
	r.check(err)
	return reply.RaftTerm
}

// judge compares an answer with etcd's. In a measurement, it accepts any reply, and any refusal that is due to a
// stated limit.
func (r *run) judge(request Request, ours answer, watches []*pb.WatchCreateRequest) {
	isLimit := func(text string) bool { return r.etcd == nil && strings.HasPrefix(text, "mainstay: ") }
	refusal := status.Convert(ours.err)
	if ours.err != nil && !(request.Limited && refusal.Code() == codes.ResourceExhausted && isLimit(refusal.Message())) {
		r.t.Fatalf("%s: %v", request.Name, ours.err)
	}
	for i, watched := range ours.watched {
		if watched.Canceled && !(watches[i].PrevKv && isLimit(watched.CancelReason)) {
			r.t.Errorf("%s: watch %d was cancelled: %s", request.Name, i, watched.CancelReason)
		}
	}
	if r.etcd == nil {
		return
	}
	etcd := r.call(r.etcd, request, watches)
	r.check(etcd.err)
	if !proto.Equal(r.normalised(request, ours.reply), r.normalised(request, etcd.reply)) {
		r.t.Errorf("%s: the reply of %d bytes differs from etcd's of %d", request.Name, ours.reply.Len, etcd.reply.Len)
	}
	for i := range watches {
		if len(ours.watched[i].Events) == 0 || !proto.Equal(ours.watched[i], etcd.watched[i]) {
			r.t.Errorf("%s: the events of watch %d differ from etcd's", request.Name, i)
		}
	}
}

// normalised decodes a reply, without what may differ between two servers.
func (r *run) normalised(request Request, raw *Raw) proto.Message {
	reply := proto.Clone(request.Reply)
	r.check(raw.Decode(reply))
	header := reply.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader()
	header.ClusterId, header.MemberId, header.RaftTerm = 0, 0, 0
	if lease, ok := reply.(*pb.LeaseTimeToLiveResponse); ok {
		lease.TTL = 0
		slices.SortFunc(lease.Keys, bytes.Compare)
	}
	if request.Ties {
		keepSortField(reply)
	}
	return reply
}

func keepSortField(reply proto.Message) {
	switch reply := reply.(type) {
	case *pb.RangeResponse:
		for i, kv := range reply.GetKvs() {
			reply.Kvs[i] = &mvccpb.KeyValue{ModRevision: kv.ModRevision}
		}
	case *pb.TxnResponse:
		for _, op := range reply.GetResponses() {
			keepSortField(op.GetResponseRange())
			keepSortField(op.GetResponseTxn())
		}
	}
}

// answer is what a request has caused.
type answer struct {
	reply *Raw
	err   error
	// watched contains a reply for each watch, without its header. Fragments are joined.
	watched []*pb.WatchResponse
}

func (a answer) summary() string {
	text := fmt.Sprintf("reply of %.1f MiB", float64(a.reply.Len)/(1<<20))
	if a.err != nil {
		text = "refused: " + status.Convert(a.err).Message()
	}
	for i, watched := range a.watched {
		if watched.Canceled {
			text += fmt.Sprintf(", watch %d cancelled", i)
		}
	}
	return text
}

func (r *run) call(client *harness.Client, request Request, watches []*pb.WatchCreateRequest) answer {
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	a := answer{reply: &Raw{Keep: r.etcd != nil}}
	var streams []grpc.ClientStream
	for _, watch := range watches {
		stream, err := client.Watch.Watch(ctx, AsRaw)
		if err == nil {
			err = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: watch}})
		}
		if err == nil {
			err = stream.RecvMsg(&Raw{})
		}
		if a.err = err; err != nil {
			return a
		}
		streams = append(streams, stream)
	}
	a.err = client.Conn.Invoke(ctx, request.Method, request.Message, a.reply, AsRaw)
	for _, stream := range streams {
		joined := &pb.WatchResponse{}
		for more := a.err == nil; more; {
			raw, reply := &Raw{Keep: r.etcd != nil}, &pb.WatchResponse{}
			if a.err = stream.RecvMsg(raw); a.err == nil {
				a.err = raw.Decode(reply)
			}
			joined.Events = append(joined.Events, reply.Events...)
			joined.Canceled, joined.CancelReason, more = reply.Canceled, reply.CancelReason, reply.Fragment
		}
		a.watched = append(a.watched, joined)
	}
	return a
}
