// Command kine serves etcd's API from an SQLite file, with kine's own server and driver. kine's
// program would also link its other databases, which take long to compile.
//
// Usage: kine FILE SOCKET
package main

import (
	"context"
	"log"
	"net"
	"os"
	"sync"
	"time"

	"github.com/k3s-io/kine/pkg/drivers"
	"github.com/k3s-io/kine/pkg/drivers/sqlite"
	"github.com/k3s-io/kine/pkg/server"
	"google.golang.org/grpc"
)

func main() { log.Fatal(serve(context.Background(), os.Args[1], os.Args[2])) }

func serve(ctx context.Context, file, socket string) error {
	_, backend, err := sqlite.New(ctx, &sync.WaitGroup{}, &drivers.Config{
		DataSourceName:  file + "?" + sqlite.DefaultParams,
		CompactInterval: 5 * time.Minute, CompactTimeout: 5 * time.Second, CompactMinRetain: 1000, CompactBatchSize: 1000,
		PollInterval: time.Second, PollBatchSize: 500,
	})
	if err != nil {
		return err
	}
	if err := backend.Start(ctx); err != nil {
		return err
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	service := grpc.NewServer()
	server.New(backend, "unix", 5*time.Second, "3.6.11").Register(service)
	return service.Serve(listener)
}
