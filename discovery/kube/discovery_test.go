package kube

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
)

// taggedAPI counts requests, and gives each response an ETag.
type taggedAPI struct {
	inMemory
	tag      string
	requests int
}

func (a *taggedAPI) RoundTrip(r *http.Request) (*http.Response, error) {
	a.requests++
	response, err := a.inMemory.RoundTrip(r)
	if err == nil {
		response.Header.Set("ETag", a.tag)
	}
	return response, err
}

func TestDiscoveryIsRepeatedOnlyAfterAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		installed, classes := false, gatewayClassResource.WithVersion("v1")
		api := &taggedAPI{tag: "1", inMemory: func(r *http.Request) (int, any, error) {
			if r.URL.Path == "/apis" || installed && r.URL.Path == "/apis/"+classes.GroupVersion().String() {
				return http.StatusOK, metav1.APIResourceList{APIResources: []metav1.APIResource{{Name: classes.Resource}}}, nil
			}
			return http.StatusNotFound, nil, nil
		}}
		client, err := newClient(&rest.Config{Host: "http://127.0.0.1", Transport: api, QPS: -1})
		if err != nil {
			t.Fatal(err)
		}
		poll := func(d time.Duration) (served bool) {
			for range d / time.Second {
				time.Sleep(time.Second)
				if _, err = client.watchedResources(t.Context()); err == nil {
					served, err = client.discovery.Serves(t.Context(), classes)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			return served
		}
		poll(time.Minute)
		api.requests = 0
		if served := poll(time.Minute); served || api.requests != 12 {
			t.Errorf("idle: served %t after %d requests in a minute, want false and 12", served, api.requests)
		}
		api.tag = "2"
		poll(discoverEvery)
		installed = true
		if !poll(discoverEvery) {
			t.Error("a CRD whose document lagged behind the ETag is not found")
		}
		api.tag = ""
		poll(time.Minute)
		installed = false
		if poll(discoverEvery) {
			t.Error("without an ETag, a removed CRD is still found")
		}
	})
}
