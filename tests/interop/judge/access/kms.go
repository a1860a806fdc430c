package access

// A KMS plugin, with version 2 of the protocol.

import (
	"crypto/sha256"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"path"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// message encodes the texts as the fields of a protobuf message, numbered from 1.
func message(texts ...string) string {
	var encoded []byte
	for index, own := range texts {
		encoded = withField(encoded, protowire.Number(index+1), own)
	}
	return string(encoded)
}

func withField(encoded []byte, number protowire.Number, value string) []byte {
	return protowire.AppendString(protowire.AppendTag(encoded, number, protowire.BytesType), value)
}

func servePlugin(t testing.TB, socket string, handler http.HandlerFunc) *http.Server {
	plugin := &http.Server{Protocols: &http.Protocols{}, Handler: handler}
	plugin.Protocols.SetUnencryptedHTTP2(true)
	go plugin.Serve(must(net.Listen("unix", socket)))
	t.Cleanup(func() { plugin.Close() })
	return plugin
}

// answerAsPlugin encrypts by XOR with a fixed mask. It decrypts only with the annotation that it has added.
func answerAsPlugin(w http.ResponseWriter, r *http.Request) {
	annotation, mask := message("kms.example.com", "note"), sha256.Sum256([]byte("plugin"))
	request, _ := io.ReadAll(r.Body)
	// Skip the gRPC prefix and the field tag. In both Encrypt and Decrypt, the first field is the payload.
	text, _ := protowire.ConsumeBytes(request[min(6, len(request)):])
	for index := range text {
		text[index] ^= mask[index%len(mask)]
	}
	reply := map[string]string{
		"Status": message("v2", "ok", "first"), "Encrypt": message(string(text), "first", annotation), "Decrypt": message(string(text)),
	}[path.Base(r.URL.Path)]
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	if path.Base(r.URL.Path) == "Decrypt" && !strings.Contains(string(request), annotation) {
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "3")
	}
	_, _ = w.Write(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(reply))), reply...))
}
