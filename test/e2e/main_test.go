package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"isthmus.dev/isthmus/test/kit/testbed"
)

func TestMain(m *testing.M) {
	testbed.Main()
	if role := os.Getenv(roleEnv); role != "" {
		if err := play(role, os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT} {
		// Whoever runs the tests in the background may have them ignored, and children would inherit that.
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	os.Exit(m.Run())
}

// play runs one of the stranger's programs.
func play(role string, args []string) error {
	switch role {
	case "grpc-server": // a gRPC server that knows nothing of any mesh
		l, err := net.Listen("tcp", args[0])
		if err != nil {
			return err
		}
		s := grpc.NewServer()
		healthpb.RegisterHealthServer(s, health.NewServer())
		return s.Serve(l)
	case "grpc-client": // one call, retried by nothing
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		c, err := grpc.NewClient(args[0], grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		r, err := healthpb.NewHealthClient(c).Check(ctx, &healthpb.HealthCheckRequest{})
		if err == nil {
			fmt.Println(r.Status)
		}
		return err
	case "poster":
		return playPoster(args[0])
	case "slow-server":
		return playSlowServer(args[0], args[1])
	case "idle-client":
		return playIdleClient(args[0])
	case "mirror", "self", "load":
		return playHTTP(role, args)
	case "spiffe-server", "spiffe-client":
		return playSPIFFE(role, args)
	case "incident-server":
		return playIncidentServer(args)
	case "incident-client":
		return playIncidentClient(args)
	case "doorman":
		return playDoorman(args)
	case "busy":
		return playBusy()
	case "spin":
		return playSpin()
	case "hostile":
		return playHostile(args)
	case "flood":
		return playFlood(args)
	case "steady":
		return playSteady(args[0])
	case "talk":
		return playTalk(args)
	case "feed":
		return playFeed(args)
	case "partner":
		return playPartner(args)
	case "fields-server", "fields-client":
		return playFields(role, args)
	case "outside":
		return playOutside(args[0])
	case "failover-server", "failover-dialer":
		return playFailover(role, args)
	case "websocket":
		return playWebSocket(args[0], args[1:])
	case "istio-cluster":
		return playIstioCluster(args)
	case "istio-server":
		return playIstioServer(args)
	case "evicted":
		return playEvicted(args)
	}
	if strings.HasPrefix(role, "ports-") {
		return playPorts(role, args)
	}
	if strings.HasPrefix(role, "odd-") {
		return playOdd(role, args)
	}
	return playHabit(role, args)
}
