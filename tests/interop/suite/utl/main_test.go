package utl

import (
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	var err error
	if upstreamDir, err = os.MkdirTemp("", "upstream"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(upstreamDir)
	m.Run()
}
