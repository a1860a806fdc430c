package harness

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// loginsMax is the number of logins for one call. A token is lost when its member restarts.
const loginsMax = 10

// Login is a user with a password. The zero value stands for no user.
type Login struct{ User, Password string }

// UseLogin makes all later clients of the members, and the cluster's own calls, log in.
func (c *Cluster) UseLogin(login Login) {
	c.base.login = login
	for _, s := range c.Members {
		s.opts.login = login
	}
}

// Dial returns the option that makes the unary calls of one connection log in whenever they need to.
func (l Login) Dial() grpc.DialOption {
	if l.User == "" {
		return grpc.EmptyDialOption{}
	}
	var token atomic.Pointer[string]
	return grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if method == pb.Auth_Authenticate_FullMethodName {
			return invoke(ctx, method, request, reply, conn, opts...)
		}
		for logins := 0; ; logins++ {
			call := ctx
			if known := token.Load(); known != nil {
				call = WithToken(ctx, *known)
			}
			err := invoke(call, method, request, reply, conn, opts...)
			if !needsLogin(err) || logins == loginsMax {
				return err
			}
			answer, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: l.User, Password: l.Password})
			if err != nil {
				return err
			}
			token.Store(&answer.Token)
		}
	})
}

// needsLogin compares only the ends of texts, because the maintenance calls of etcd 3.5 return the
// errors of its auth store unconverted.
func needsLogin(err error) bool {
	text := status.Convert(err).Message()
	endings := []string{"user name is empty", "invalid auth token", "revision of auth store is old", "revision in header is old"}
	return slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(text, ending) })
}

// WithToken returns a context whose calls carry the token.
func WithToken(ctx context.Context, token string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, token)
}
