package cloud

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
)

// withAliyunTarget adds an instance or interface ID to the request parameters.
func withAliyunTarget(params url.Values, id string) url.Values {
	params.Set("InstanceId", id)
	params.Set("InstanceType", "EcsInstance")
	if strings.HasPrefix(id, "eni-") {
		params.Set("InstanceType", "NetworkInterface")
	}
	return params
}

// AliyunEIP is an elastic IP address of Alibaba Cloud. It must be detached from one instance before
// it can be attached to the next, and both operations are asynchronous.
type AliyunEIP struct {
	Aliyun
	AllocationID     string
	PrivateAddresses map[string]string // For each interface ID, the private IP that the elastic IP maps to.
	PollInterval     time.Duration     // poll interval during an operation; default 500 ms
}

type aliyunEIP struct{ IpAddress, Status, InstanceId string }

func (a *AliyunEIP) describe(ctx context.Context) (aliyunEIP, error) {
	var answer struct {
		EipAddresses struct{ EipAddress []aliyunEIP }
	}
	err := a.callVPC(ctx, "DescribeEipAddresses", url.Values{"AllocationId": {a.AllocationID}}, &answer)
	return requireSingleResult(answer.EipAddresses.EipAddress, err, "elastic IP", a.AllocationID)
}

// Attachments implements Address.
func (a *AliyunEIP) Attachments(ctx context.Context) ([]Attachment, error) {
	e, err := a.describe(ctx)
	if err != nil {
		return nil, err
	}
	h := Attachment{ResourceName: e.IpAddress}
	switch e.Status {
	case "InUse":
		h.IDs = nonEmptyIDs(e.InstanceId)
	case "Available":
	default:
		h.BusyReason = "is " + e.Status
	}
	return []Attachment{h}, nil
}

// Move implements Address.
func (a *AliyunEIP) Move(ctx context.Context, id string, _ []Attachment) error {
	params := withAliyunTarget(url.Values{"AllocationId": {a.AllocationID}}, id)
	if address := a.PrivateAddresses[id]; address != "" {
		params.Set("PrivateIpAddress", address)
	} else if strings.HasPrefix(id, "eni-") {
		return fmt.Errorf("%s is a network interface, so Alibaba Cloud also requires one of its private addresses: write it as %s/10.77.0.21", id, id)
	}
	return pollUntilDone(ctx, a.PollInterval, func(ctx context.Context) (done bool, waits string, err error) {
		e, err := a.describe(ctx)
		if err != nil {
			return false, "", err
		}
		switch {
		case e.Status == "InUse" && e.InstanceId == id:
			return true, "", nil
		case e.Status == "InUse":
			err = a.callVPC(ctx, "UnassociateEipAddress", withAliyunTarget(url.Values{"AllocationId": {a.AllocationID}}, e.InstanceId), nil)
		case e.Status == "Available":
			err = a.callVPC(ctx, "AssociateEipAddress", params, nil)
		}
		return false, fmt.Sprintf("%s had status %s", e.IpAddress, e.Status), ignoreInProgressError(err)
	})
}

// AliyunHAVIP is a highly available virtual IP address of Alibaba Cloud. It can be associated with
// several instances; the one that announces the address receives the traffic. Baton associates it
// only with the primary's instance, so that no other instance can receive the traffic.
type AliyunHAVIP struct {
	Aliyun
	ID           string
	PollInterval time.Duration // poll interval during an operation; default 500 ms
}

type aliyunHAVIP struct {
	IpAddress, Status   string
	AssociatedInstances struct{ AssociatedInstance []string }
	MasterInstanceId    string // the instance that currently receives the traffic
}

func (a *AliyunHAVIP) describe(ctx context.Context) (aliyunHAVIP, error) {
	var answer struct {
		HaVips struct{ HaVip []aliyunHAVIP }
	}
	err := a.callVPC(ctx, "DescribeHaVips", url.Values{"Filter.1.Key": {"HaVipId"}, "Filter.1.Value.1": {a.ID}}, &answer)
	return requireSingleResult(answer.HaVips.HaVip, err, "HAVIP", a.ID)
}

// Attachments implements Address.
func (a *AliyunHAVIP) Attachments(ctx context.Context) ([]Attachment, error) {
	v, err := a.describe(ctx)
	if err != nil {
		return nil, err
	}
	h := Attachment{ResourceName: v.IpAddress, IDs: v.AssociatedInstances.AssociatedInstance}
	switch {
	case v.Status != "InUse" && v.Status != "Available":
		h.BusyReason = "is " + v.Status
	case len(h.IDs) > 1:
		h.UnmanagedReason = fmt.Sprintf("is associated with %s: any of them can announce it and receive the traffic", strings.Join(h.IDs, " and "))
	case len(h.IDs) == 1 && v.MasterInstanceId == "":
		h.StatusText = "no host announces it yet; it must be listed in addresses: on " + h.IDs[0]
	}
	return []Attachment{h}, nil
}

// maxHAVIPInstances is the number of instances per HAVIP that every region allows.
const maxHAVIPInstances = 2

// Move implements Address. It associates the new instance before it removes the other instances,
// unless that would exceed maxHAVIPInstances. This order avoids a moment in which the address has
// no instance.
func (a *AliyunHAVIP) Move(ctx context.Context, id string, _ []Attachment) error {
	return pollUntilDone(ctx, a.PollInterval, func(ctx context.Context) (done bool, waits string, err error) {
		v, err := a.describe(ctx)
		if err != nil {
			return false, "", err
		}
		have := v.AssociatedInstances.AssociatedInstance
		other := slices.IndexFunc(have, func(h string) bool { return h != id })
		params := url.Values{"HaVipId": {a.ID}}
		switch {
		case v.Status != "InUse" && v.Status != "Available":
		case len(have) == 1 && other < 0:
			return true, "", nil
		case len(have) >= maxHAVIPInstances: // No more instances are allowed. The target may be one of them.
			params.Set("Force", "True") // Force is required to remove the instance that receives the traffic
			err = a.callVPC(ctx, "UnassociateHaVip", withAliyunTarget(params, have[other]), nil)
		default:
			err = a.callVPC(ctx, "AssociateHaVip", withAliyunTarget(params, id), nil)
		}
		return false, fmt.Sprintf("%s had status %s", v.IpAddress, v.Status), ignoreInProgressError(err)
	})
}
