package lab

import (
	"testing"
	"time"

	"github.com/baton-db/baton/test/lab/httpload"
)

func TestEvaluateRequests_FindsOutageAndSplitBrain(t *testing.T) {
	request := func(host, node string, sentMS, endedMS int) httpload.Request {
		return httpload.Request{Host: host, Node: node, Sent: time.Duration(sentMS) * time.Millisecond,
			Ended: time.Duration(endedMS) * time.Millisecond}
	}
	for name, tt := range map[string]struct {
		requests            []httpload.Request
		overlapping, failed int
		outageMS            float64
	}{
		"failover": {failed: 1, outageMS: 180, requests: []httpload.Request{
			request("cl", "lb1", 0, 10), request("cl", "", 20, 30), request("cl", "lb2", 180, 190)}},
		"a slow response of the old node proves no overlap": {outageMS: 100, requests: []httpload.Request{
			request("cl", "lb1", 0, 10), request("cl", "lb2", 100, 110), request("cl2", "lb1", 20, 150)}},
		"one node on each side of a partition": {overlapping: 1, outageMS: 100, requests: []httpload.Request{
			request("cl2", "lb1", 0, 10), request("cl", "lb2", 90, 100), request("cl2", "lb1", 180, 190)}},
		"only its own client reaches the old node": {overlapping: 1, outageMS: 140, requests: []httpload.Request{
			request("cl", "lb1", 0, 10), request("lb1", "lb1", 70, 80), request("lb2", "", 90, 100),
			request("cl", "lb2", 140, 150), request("lb1", "lb1", 160, 170)}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(&Layout{Options: Options{Servers: 2, Service: &ServiceOptions{Program: HAProxy}}})
			v := l.Requests.Evaluate(httpload.Journal{Requests: tt.requests, Length: 200 * time.Millisecond}, WholeRun())
			if v.Overlapping != tt.overlapping || v.Failed != tt.failed || v.OutageMS != tt.outageMS {
				t.Errorf("got %+v, want %d overlapping requests, %d failed requests and an outage of %.0f ms",
					v, tt.overlapping, tt.failed, tt.outageMS)
			}
		})
	}
}
