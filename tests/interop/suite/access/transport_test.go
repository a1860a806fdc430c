package access

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"mainstay.dev/tests/interop/suite/harness"
)

// call is a request to any method. It is sent once, with or without a stream of replies.
type call struct {
	// method is the name in gRPC, and route that in the gateway.
	method, route string
	request       proto.Message
	// reply is an empty reply.
	reply proto.Message
	needs need
}

// replies returns the next reply to a call, or why there is none.
type replies func() (proto.Message, error)

// transport starts a call, with a token unless that is empty.
type transport func(ctx context.Context, token string, c call) replies

func failing(err error) replies { return func() (proto.Message, error) { return nil, err } }

func overGRPC(conn *grpc.ClientConn) transport {
	return func(ctx context.Context, token string, c call) replies {
		if token != "" {
			ctx = harness.WithToken(ctx, token)
		}
		stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, c.method)
		if err != nil {
			return failing(err)
		}
		if err := stream.SendMsg(c.request); err != nil {
			return failing(err)
		}
		return func() (proto.Message, error) {
			reply := proto.Clone(c.reply)
			return reply, stream.RecvMsg(reply)
		}
	}
}

func overGateway(addr string) transport {
	return func(ctx context.Context, token string, c call) replies {
		body, err := protojson.Marshal(c.request)
		if err != nil {
			return failing(err)
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/v3/"+c.route, bytes.NewReader(body))
		if err != nil {
			return failing(err)
		}
		request.Header.Set("Authorization", token)
		// The end of the context closes the body.
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return failing(err)
		}
		if response.StatusCode != http.StatusOK {
			text, _ := io.ReadAll(response.Body)
			return failing(errors.New(string(text)))
		}
		documents := json.NewDecoder(response.Body)
		return func() (proto.Message, error) {
			var document json.RawMessage
			var ofStream struct{ Result, Error json.RawMessage }
			if err := documents.Decode(&document); err != nil {
				return nil, err
			}
			if err := json.Unmarshal(document, &ofStream); err != nil || ofStream.Error != nil {
				return nil, errors.New(string(document))
			}
			if ofStream.Result != nil {
				document = ofStream.Result
			}
			reply := proto.Clone(c.reply)
			return reply, protojson.Unmarshal(document, reply)
		}
	}
}
