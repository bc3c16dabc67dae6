package cloud

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// TencentHAVIP is a highly available virtual IP address of Tencent Cloud. No API request moves the
// address. Instead, the network assigns it to the host that announces it by ARP, which Baton does
// for every VIP. This type only ensures that the primary's instance is allowed to have the address,
// and polls which instance has it.
type TencentHAVIP struct {
	Tencent
	ID           string
	PollInterval time.Duration // poll interval; default 500 ms
}

type tencentHAVIP struct {
	Vip                 string
	InstanceID          string `json:"InstanceId"`
	NetworkInterfaceID  string `json:"NetworkInterfaceId"`
	CheckAssociate      bool
	HaVipAssociationSet []tencentAssociation
}

type tencentAssociation struct {
	InstanceID   string `json:"InstanceId"`
	HaVipID      string `json:"HaVipId"`
	InstanceType string
}

func (a *TencentHAVIP) describe(ctx context.Context) (tencentHAVIP, error) {
	var answer struct{ HaVipSet []tencentHAVIP }
	err := a.callVPC(ctx, "DescribeHaVips", struct{ HaVipIds []string }{[]string{a.ID}}, &answer)
	return requireSingleResult(answer.HaVipSet, err, "HAVIP", a.ID)
}

func (v tencentHAVIP) attachedIDs() []string { return nonEmptyIDs(v.InstanceID, v.NetworkInterfaceID) }

// Attachments implements Address.
func (a *TencentHAVIP) Attachments(ctx context.Context) ([]Attachment, error) {
	v, err := a.describe(ctx)
	if err != nil {
		return nil, err
	}
	return []Attachment{{ResourceName: v.Vip, IDs: v.attachedIDs()}}, nil
}

// Move implements Address.
func (a *TencentHAVIP) Move(ctx context.Context, id string, _ []Attachment) error {
	return pollUntilDone(ctx, a.PollInterval, func(ctx context.Context) (done bool, waits string, err error) {
		v, err := a.describe(ctx)
		if err != nil {
			return false, "", err
		}
		have := v.attachedIDs()
		if slices.Contains(have, id) {
			return true, "", nil
		}
		if v.CheckAssociate && !slices.ContainsFunc(v.HaVipAssociationSet,
			func(s tencentAssociation) bool { return s.InstanceID == id }) {
			kind := "CVM"
			if strings.HasPrefix(id, "eni-") {
				kind = "ENI"
			}
			return false, v.Vip + " was being associated",
				a.callVPC(ctx, "AssociateHaVipInstance", struct{ HaVipAssociationSet []tencentAssociation }{
					[]tencentAssociation{{id, a.ID, kind}}}, nil)
		}

		at := "no instance has " + v.Vip
		if len(have) > 0 {
			at = v.Vip + " is still attached to " + strings.Join(have, ", ")
		}
		return false, fmt.Sprintf("%s: it moves to the host that announces it by ARP, so it must also be listed in the addresses setting", at), nil
	})
}
