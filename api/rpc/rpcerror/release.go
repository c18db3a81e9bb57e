package rpcerror

import (
	"context"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"isthmus.dev/isthmus/internal/version"
)

// releaseKey is the metadata that has a client's or a server's version.Release.
const releaseKey = "isthmus-release"

// SendRelease makes each call of a connection announce this release. [ClientOptions] includes it.
func SendRelease() grpc.DialOption { return grpc.WithPerRPCCredentials(ownRelease{}) }

type ownRelease struct{}

func (ownRelease) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{releaseKey: strconv.Itoa(version.Release)}, nil
}

func (ownRelease) RequireTransportSecurity() bool { return false }

// ReleaseOf returns the release of a call's client, and whether the client announced it.
func ReleaseOf(ctx context.Context) (release int, announced bool) {
	return parseRelease(metadata.ValueFromIncomingContext(ctx, releaseKey))
}

// ServerRelease returns the release of a server, given the header of its response to a unary call.
func ServerRelease(header metadata.MD) int {
	release, _ := parseRelease(header.Get(releaseKey))
	return release
}

func parseRelease(values []string) (release int, announced bool) {
	for _, text := range values {
		if release, err := strconv.Atoi(text); err == nil {
			return release, true
		}
	}
	return version.Unannounced, false
}

// CheckRelease makes a server reject the calls of unsupported releases. client names its clients in the error.
func CheckRelease(client string) []grpc.ServerOption {
	check := func(ctx context.Context) error {
		release, _ := ReleaseOf(ctx)
		return Status(version.Check(client, release))
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			if err := check(ctx); err != nil {
				return nil, err
			}
			if err := grpc.SetHeader(ctx, metadata.Pairs(releaseKey, strconv.Itoa(version.Release))); err != nil {
				return nil, err
			}
			return handle(ctx, request)
		}),
		grpc.ChainStreamInterceptor(func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			if err := check(stream.Context()); err != nil {
				return err
			}
			return handle(server, stream)
		}),
	}
}
