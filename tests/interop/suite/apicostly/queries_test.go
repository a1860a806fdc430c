//go:build linux

package apicostly

import (
	"bytes"
	"crypto/tls"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/http2"
)

// podWithLabels is a list that selects one name, so that authorization depends on its label selector.
func podWithLabels(count int) string {
	return pods + "?fieldSelector=metadata.name%3Da&labelSelector=" + strings.Repeat("a,", count-1) + "a"
}

func TestShortQueriesOvertakeLongOnes(t *testing.T) {
	s := start(t)
	config := s.tls.Clone()
	config.NextProtos = []string{"h2"}
	// All requests are in one record, so they arrive together.
	config.DynamicRecordSizingDisabled = true
	connection, err := tls.Dial("tcp", s.address, config)
	must(t, err)
	defer connection.Close()
	must(t, connection.SetDeadline(time.Now().Add(time.Minute)))
	frames := preface(connection)

	var record bytes.Buffer
	for index, labels := range []int{2100, 2100, 2100, 1} {
		must(t, writeHead(http2.NewFramer(&record, nil), uint32(2*index+1), encodeHead("GET", podWithLabels(labels), anonymous)))
	}
	_, err = connection.Write(record.Bytes())
	must(t, err)

	var answered []uint32
	for len(answered) < 4 {
		frame, err := frames.ReadFrame()
		must(t, err)
		if head, isHead := frame.(*http2.HeadersFrame); isHead {
			answered = append(answered, head.StreamID)
		}
	}
	if slices.Index(answered, 7) > slices.Index(answered, 5) {
		t.Errorf("the short request, on stream 7, has waited for all others: %v", answered)
	}
}
