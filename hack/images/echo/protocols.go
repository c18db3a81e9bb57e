package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/structpb"
)

// caller returns the function that sends one request to a URL, and returns the cluster that served it.
// A grpc:// URL keeps one connection, and a tcp:// URL opens one for each greeting.
func caller(client *http.Client, method, url string, body int) (func() (string, error), error) {
	switch scheme, address, _ := strings.Cut(url, "://"); scheme {
	case "tcp":
		return func() (string, error) { return greeting(client, address) }, nil
	case "grpc":
		conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		return func() (string, error) {
			ctx, cancel := context.WithTimeout(context.Background(), client.Timeout)
			defer cancel()
			reply := &structpb.Struct{}
			err := conn.Invoke(ctx, "/"+service.ServiceName+"/Call", &structpb.Struct{}, reply)
			return reply.GetFields()["cluster"].GetStringValue(), err
		}, err
	}
	return func() (string, error) { return ask(client, method, url, body) }, nil
}

func greeting(client *http.Client, address string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), client.Timeout)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	var a answer
	deadline, _ := ctx.Deadline()
	err = errors.Join(conn.SetDeadline(deadline), json.NewDecoder(conn).Decode(&a), conn.Close())
	return a.Cluster, err
}
