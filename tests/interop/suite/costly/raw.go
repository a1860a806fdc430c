package costly

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// smallBytes is how many bytes at the start of a message are always kept.
const smallBytes = 4 << 10

// Raw is a reply that is not decoded. Decoding millions of pairs would take CPU time from the member.
type Raw struct {
	// Keep is set if Bytes must be the whole message. Otherwise Bytes holds only a prefix.
	Keep  bool
	Bytes []byte
	Len   int
}

// AsRaw is a call option that makes the call receive its replies into a *Raw. Its requests may be
// messages, or bytes that are already encoded.
var AsRaw = grpc.ForceCodecV2(rawCodec{})

type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

func (rawCodec) Marshal(message any) (mem.BufferSlice, error) {
	if encoded, ok := message.([]byte); ok {
		return mem.BufferSlice{mem.SliceBuffer(encoded)}, nil
	}
	bytes, err := proto.Marshal(message.(proto.Message))
	return mem.BufferSlice{mem.SliceBuffer(bytes)}, err
}

func (rawCodec) Unmarshal(data mem.BufferSlice, reply any) error {
	raw := reply.(*Raw)
	raw.Len = data.Len()
	if raw.Keep {
		raw.Bytes = data.Materialize()
		return nil
	}
	raw.Bytes = make([]byte, min(raw.Len, smallBytes))
	data.CopyTo(raw.Bytes)
	return nil
}

// Decode decodes the fields that were kept completely.
func (r *Raw) Decode(message proto.Message) error {
	end := 0
	for end < len(r.Bytes) {
		_, _, n := protowire.ConsumeField(r.Bytes[end:])
		if n < 0 && len(r.Bytes) < r.Len {
			break
		} else if n < 0 {
			return protowire.ParseError(n)
		}
		end += n
	}
	return proto.Unmarshal(r.Bytes[:end], message)
}
