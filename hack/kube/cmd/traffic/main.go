// Command traffic is a load generator that the checks copy into pods. Its server is the echo image.
//
//	traffic connections [--rate N] HOST:PORT
//	traffic requests [--clients N] [--for D] URL
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// timeout limits one connection or request.
const timeout = 5 * time.Second

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "traffic: error:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	usage := errors.New("want `traffic connections [--rate N] HOST:PORT` or `traffic requests [--clients N] [--for D] URL`")
	if len(args) == 0 {
		return usage
	}
	flags := flag.NewFlagSet("traffic", flag.ContinueOnError)
	rate := flags.Int("rate", 20, "connections per second")
	clients := flags.Int("clients", 16, "concurrent clients, each with one connection")
	lasting := flags.Duration("for", 3*time.Second, "how long to send requests")
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	switch {
	case flags.NArg() != 1 || *rate <= 0 || *clients <= 0:
		return usage
	case args[0] == "connections":
		connections(flags.Arg(0), time.Second/time.Duration(*rate))
		return nil
	case args[0] == "requests":
		return requests(flags.Arg(0), *clients, *lasting)
	}
	return usage
}

// connections opens one connection per interval, whether or not earlier ones have finished, until standard input ends.
// It prints a line of JSON for each: when it started, and why it failed.
func connections(address string, interval time.Duration) {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		io.Copy(io.Discard, os.Stdin) // an error ends the input too
		stop()
	}()
	var pending sync.WaitGroup
	var printing sync.Mutex
	for due := time.Now(); ctx.Err() == nil; due = due.Add(interval) {
		time.Sleep(time.Until(due))
		pending.Go(func() {
			result := struct {
				Started time.Time
				Error   string `json:",omitempty"`
			}{Started: time.Now()}
			if err := greeted(address); err != nil {
				result.Error = err.Error()
			}
			printing.Lock()
			defer printing.Unlock()
			json.NewEncoder(os.Stdout).Encode(result) // the reader has gone if this fails
		})
	}
	pending.Wait()
}

// greeted connects and reads the server's first line.
func greeted(address string) error {
	deadline := time.Now().Add(timeout)
	conn, err := (&net.Dialer{Deadline: deadline}).Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	_, err = bufio.NewReader(conn).ReadString('\n')
	return err
}

// requests sends as many as the server handles, and prints their number per second. It stops at the first failure.
func requests(url string, clients int, lasting time.Duration) error {
	client := http.Client{Timeout: timeout, Transport: &http.Transport{MaxIdleConnsPerHost: clients}}
	var running sync.WaitGroup
	var done atomic.Int64
	failures, start := make([]error, clients), time.Now()
	for i := range clients {
		running.Go(func() {
			for failures[i] == nil && time.Since(start) < lasting {
				failures[i] = get(&client, url)
				done.Add(1)
			}
		})
	}
	running.Wait()
	if err := errors.Join(failures...); err != nil {
		return err
	}
	_, err := fmt.Printf("%.1f\n", float64(done.Load())/time.Since(start).Seconds())
	return err
}

func get(client *http.Client, url string) error {
	response, err := client.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("status %d: %.200s", response.StatusCode, body)
	}
	return err
}
