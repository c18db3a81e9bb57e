package httpserver

import "testing"

func TestMeans(t *testing.T) {
	for host, want := range map[string]bool{
		"127.0.0.1:8080": true, "localhost:8080": true, "[::1]:8080": true, "[::1]": true, "127.0.0.1": true,
		"evil.example.com": false, "127.0.0.1.evil.example.com:8080": false, "localhost.evil.example.com": false, "": false, ":8080": false,
	} {
		if got := IsLoopback(host); got != want {
			t.Errorf("%q means this machine: %t, want %t", host, got, want)
		}
	}
}
