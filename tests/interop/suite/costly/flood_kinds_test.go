package costly

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/websocket"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

const (
	// The user may read and write the keys from floodPrefix up to floodEnd.
	floodPrefix, floodEnd = "f/", "f0"
	// largeValues keys below largePrefix have values of 1 MiB, written one revision after the other.
	largePrefix, largeValues = floodPrefix + "large/", 16
	// smallValues keys below smallPrefix have no values.
	smallPrefix, smallValues = floodPrefix + "small/", 4000
	// unknownField is a number that no request uses.
	unknownField = 99
	// abandonAfter is the timeout of calls that are cancelled while they wait.
	abandonAfter = 150 * time.Millisecond
)

// caller is how a flood logs in.
type caller string

const (
	anonymous caller = "no token"
	// invented tokens name a log index that the member has not reached.
	invented caller = "invented token"
	user     caller = "user"
)

// kind is a way to make a member hold memory.
type kind struct {
	name string
	// callers begins with the one that costs the most.
	callers []caller
	run     func(*flood)
}

var kinds = []kind{
	{"watchers with long keys", []caller{user, anonymous}, longWatchers},
	{"watchers that wait for a token", []caller{invented}, longWatchers},
	{"watchers with unknown fields", []caller{invented, user, anonymous}, paddedWatchers},
	{"many watchers", []caller{user, anonymous, invented}, manyWatchers},
	{"unread events", []caller{user}, unreadEvents},
	{"unread ranges", []caller{user}, unreadRanges},
	{"abandoned calls", []caller{invented, anonymous, user}, abandonedCalls},
	{"abandoned logins", []caller{anonymous}, abandonedLogins},
	{"trees of transactions", []caller{invented, anonymous, user}, transactionTrees},
	{"observers with long names", []caller{user, invented}, longObservers},
	{"waiters for a lock", []caller{user}, lockWaiters},
	{"renewals with long tokens", []caller{invented}, renewals},
	{"unfinished JSON", []caller{anonymous, user}, unfinishedJSON},
	{"unfinished JSON on WebSockets", []caller{anonymous}, unfinishedWebSockets},
}

func encode(message proto.Message) []byte {
	encoded, err := proto.Marshal(message)
	if err != nil {
		panic(err)
	}
	return encoded
}

func field(number protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), content)
}

func longKey(size int) []byte {
	return append([]byte(floodPrefix), bytes.Repeat([]byte("k"), size)...)
}

func createRequest(create *pb.WatchCreateRequest) []byte {
	return encode(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
}

// createWatchers sends count requests on each of the streams, and reads their answers.
func (f *flood) createWatchers(streams, count int, request func(n int) []byte) {
	f.repeat(streams, streams, func(number int, conn *grpc.ClientConn) {
		stream := f.open(conn, pb.Watch_Watch_FullMethodName)
		if stream == nil {
			return
		}
		var sender sync.WaitGroup
		defer sender.Wait()
		sender.Go(func() {
			for n := 0; n < count && stream.SendMsg(request(number*count+n)) == nil; n++ {
			}
		})
		for range count {
			raw, answer := f.receive(stream), &pb.WatchResponse{}
			if raw == nil {
				return
			} else if err := raw.Decode(answer); err != nil || !answer.Canceled {
				f.record(err)
			} else {
				f.count(answer.CancelReason)
			}
		}
	})
}

func longWatchers(f *flood) {
	size, streams := f.largeSize(), f.between(4, 16)
	key := longKey(size)
	f.createWatchers(streams, f.volume/size/streams, func(n int) []byte {
		// Watchers of equal ranges would share them.
		return createRequest(&pb.WatchCreateRequest{Key: key, RangeEnd: fmt.Appendf(nil, "%sl%d", floodPrefix, n)})
	})
}

func paddedWatchers(f *flood) {
	size, streams := f.largeSize(), f.between(4, 16)
	request := append(createRequest(&pb.WatchCreateRequest{Key: longKey(1)}), field(unknownField, make([]byte, size))...)
	f.createWatchers(streams, f.volume/size/streams, func(int) []byte { return request })
}

func manyWatchers(f *flood) {
	streams := f.between(4, 200)
	f.createWatchers(streams, f.volume/512/streams, func(n int) []byte {
		return createRequest(&pb.WatchCreateRequest{Key: fmt.Appendf(nil, "%s%d", floodPrefix, n)})
	})
}

// unreadEvents makes every stream read a large value from the history.
func unreadEvents(f *flood) {
	f.repeat(f.volume>>20, 8, func(n int, conn *grpc.ClientConn) {
		create := &pb.WatchCreateRequest{Key: fmt.Appendf(nil, "%s%d", largePrefix, n%largeValues), StartRevision: 1}
		if stream := f.open(conn, pb.Watch_Watch_FullMethodName, createRequest(create)); stream != nil && f.receive(stream) != nil {
			f.count("ok")
			// Watchers that catch up together share their events.
			time.Sleep(5 * time.Millisecond)
		}
	})
}

func unreadRanges(f *flood) {
	small := &pb.RangeRequest{Key: []byte(smallPrefix), RangeEnd: []byte(smallPrefix + "~")}
	large := &pb.RangeRequest{Key: []byte(largePrefix), RangeEnd: []byte(largePrefix + "~")}
	read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: small}}
	methods := []string{pb.KV_Range_FullMethodName, pb.KV_Range_FullMethodName, pb.KV_RangeStream_FullMethodName, pb.KV_Txn_FullMethodName}
	requests := [][]byte{encode(small), encode(large), encode(small), encode(&pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{read}, f.between(2, 16))})}
	streams := make([]grpc.ClientStream, f.volume/(256<<10))
	f.repeat(len(streams), 8, func(n int, conn *grpc.ClientConn) {
		which := n / connections % len(methods)
		streams[n] = f.open(conn, methods[which], requests[which])
	})
	for _, stream := range streams {
		if stream == nil {
			continue
		}
		if head, _ := stream.Header(); head != nil {
			f.count("ok")
		} else {
			f.receive(stream)
		}
	}
}

func abandonedCalls(f *flood) {
	size := f.largeSize()
	padding := field(unknownField, make([]byte, size))
	read := &pb.RangeRequest{Key: longKey(1)}
	txn := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: read}}}}
	methods := []string{pb.KV_Range_FullMethodName, pb.KV_Txn_FullMethodName, pb.KV_DeleteRange_FullMethodName, pb.Auth_UserGet_FullMethodName}
	requests := [][]byte{
		append(encode(read), padding...),
		append(encode(txn), padding...),
		encode(&pb.DeleteRangeRequest{Key: longKey(size)}),
		encode(&pb.AuthUserGetRequest{Name: string(longKey(size))}),
	}
	f.repeat(f.volume/size, 32, func(n int, conn *grpc.ClientConn) {
		which := n / connections % len(methods)
		f.call(conn, methods[which], requests[which], abandonAfter)
	})
}

func abandonedLogins(f *flood) {
	size := f.largeSize()
	request := encode(&pb.AuthenticateRequest{Name: "user", Password: strings.Repeat("p", size)})
	f.repeat(f.volume/size, 64, func(_ int, conn *grpc.ClientConn) {
		f.call(conn, pb.Auth_Authenticate_FullMethodName, request, 2*abandonAfter)
	})
}

// transactionTrees sends transactions whose operations take a few bytes each until they are decoded.
func transactionTrees(f *flood) {
	const success, requestTxn, decodedBytes = 2, 4, 128
	var tree []byte
	width, operations := f.between(8, 24), 1
	for range 3 {
		tree = bytes.Repeat(field(success, field(requestTxn, tree)), width)
		operations *= width
	}
	empty := bytes.Repeat(field(success, nil), f.between(1000, 100_000))
	f.repeat(f.volume/(operations*decodedBytes), 64, func(n int, conn *grpc.ClientConn) {
		request := tree
		if n%64 == 0 {
			request = empty
		}
		f.call(conn, pb.KV_Txn_FullMethodName, request, abandonAfter)
	})
}

func longObservers(f *flood) {
	size := f.largeSize()
	f.repeat(f.volume/size/2, 8, func(n int, conn *grpc.ClientConn) {
		if f.open(conn, "/v3electionpb.Election/Observe", field(1, fmt.Appendf(longKey(size), "%d", n))) != nil {
			f.count("ok")
		}
	})
}

// lockWaiters makes short requests that wait for a long key.
func lockWaiters(f *flood) {
	const lock = "/v3lockpb.Lock/Lock"
	size := f.between(100<<10, 200<<10)
	name := fmt.Appendf(nil, "%slock%d", floodPrefix, f.rng.Int())
	holder := slices.Concat(name, []byte("/"), longKey(size))
	f.call(f.conns[0], pb.KV_Put_FullMethodName, encode(&pb.PutRequest{Key: holder}), time.Minute)
	// Callers with the same lease share a key, so they all wait for the holder.
	request := protowire.AppendVarint(protowire.AppendTag(field(1, name), 2, protowire.VarintType), dataLease)
	f.repeat(f.volume/size, f.volume/size, func(_ int, conn *grpc.ClientConn) { f.call(conn, lock, request, time.Minute) })
}

func renewals(f *flood) {
	const together = 64
	requests := slices.Repeat([][]byte{encode(&pb.LeaseKeepAliveRequest{ID: dataLease})}, together)
	f.repeat(f.volume/together/len(f.token), 8, func(_ int, conn *grpc.ClientConn) {
		if f.open(conn, pb.Lease_LeaseKeepAlive_FullMethodName, requests...) != nil {
			f.count("ok")
		}
	})
}

// paddedDocument returns a long request for a watcher, followed by the first byte of the next request.
func (f *flood) paddedDocument() []byte {
	key := base64.StdEncoding.EncodeToString(longKey(1))
	return fmt.Appendf(nil, `{"create_request":{"key":"%s"},"padding":"%s"}{`, key, strings.Repeat("x", 4*f.largeSize()))
}

// dial opens a connection that is closed at the end of the flood.
func (f *flood) dial() net.Conn {
	conn, err := net.Dial("tcp", f.addr)
	if err != nil {
		f.record(err)
		return nil
	}
	go func() {
		<-f.ctx.Done()
		_ = conn.Close()
	}()
	return conn
}

func unfinishedJSON(f *flood) {
	document := f.paddedDocument()
	head := "POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n"
	if f.token != "" {
		head += "Authorization: " + f.token + "\r\n"
	}
	request := fmt.Appendf(nil, "%s\r\n%x\r\n%s\r\n", head, len(document), document)
	f.repeat(f.volume/len(document), 4, func(int, *grpc.ClientConn) {
		conn := f.dial()
		if conn == nil {
			return
		}
		// A refusal may arrive before the request is written.
		go func() { _, _ = conn.Write(request) }()
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil || response.StatusCode == http.StatusOK {
			f.record(err)
		} else {
			f.count(response.Status)
		}
	})
}

func unfinishedWebSockets(f *flood) {
	document := f.paddedDocument()
	f.repeat(f.volume/len(document), 4, func(int, *grpc.ClientConn) {
		conn := f.dial()
		config, err := websocket.NewConfig("ws://"+f.addr+"/v3/watch", "http://"+f.addr)
		if conn == nil || err != nil {
			f.record(err)
			return
		}
		socket, err := websocket.NewClient(config, conn)
		if err != nil {
			f.record(err)
			return
		}
		var answer string
		if websocket.Message.Send(socket, document) == nil && websocket.Message.Receive(socket, &answer) == nil {
			f.count("ok")
		} else {
			// This library does not show the status of a close frame.
			f.count("closed")
		}
	})
}
