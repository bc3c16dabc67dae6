package cloud_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/baton-db/baton/internal/endpoint/cloud"
	"github.com/baton-db/baton/internal/endpoint/cloud/cloudtest"
)

// The instance and interface IDs in the fake clouds. The foreign ones do not belong to any node.
const (
	db1Instance, db2Instance, foreignInstance = "i-0db1", "i-0db2", "i-0nobody"
	db1ENI, db2ENI, foreignENI                = "eni-0db1", "eni-0db2", "eni-0nobody"
)

func addressAPIClient(at, secret string) cloud.APIClient {
	return cloud.APIClient{URL: at, Keys: cloud.Keys{ID: cloudtest.ID, Secret: secret}}
}

// addressState is the state of one address in a fake cloud. The fake server's lock protects it.
type addressState struct {
	attachedTo       []string // for a route, one entry per table
	pollsLeft        int      // polls until pendingOp completes
	pendingOp        func()   // the operation in progress
	pendingStatus    string   // the status that is reported during pendingOp
	blackhole        bool     // the route's target does not exist
	associated       []string // the instances that may have a Tencent HAVIP
	checkAssociation bool     // whether associated is enforced
	unannounced      bool     // no host announces the address
	hostEIPAddress   string   // the private address that the host's own Elastic IP points to
	changes          int
}

// advance counts one poll and completes the pending operation when it is due.
func (w *addressState) advance() {
	if w.pendingOp == nil {
		return
	}
	if w.pollsLeft--; w.pollsLeft <= 0 {
		w.pendingOp()
		w.pendingOp, w.pendingStatus = nil, ""
	}
}

// startOperation starts an operation that completes at the second poll.
func (w *addressState) startOperation(state string, do func()) {
	w.changes++
	w.pendingStatus, w.pendingOp, w.pollsLeft = state, do, 2
}

func ec2Error(status int, code, message string) cloudtest.Response {
	return cloudtest.Response{Status: status, Body: fmt.Sprintf(
		`<?xml version="1.0" encoding="UTF-8"?><Response><Errors><Error><Code>%s</Code><Message>%s</Message></Error></Errors><RequestID>ea96</RequestID></Response>`, code, message)}
}

func ec2Response(action, inner string) cloudtest.Response {
	return cloudtest.Response{Body: `<?xml version="1.0" encoding="UTF-8"?><` + action +
		`Response xmlns="http://ec2.amazonaws.com/doc/2016-11-15/"><requestId>59db</requestId>` +
		inner + `</` + action + `Response>`}
}

const (
	allocationID     = "eipalloc-0a1b"
	privateIP        = "10.77.0.100"
	routeDestination = "10.99.0.1/32"
)

var routeTableIDs = []string{"rtb-1", "rtb-2"}

// startFakeEC2 starts a fake of the used parts of
// https://docs.aws.amazon.com/AWSEC2/latest/APIReference.
func startFakeEC2(t *testing.T, w *addressState) *cloudtest.Server {
	return cloudtest.Start(t, cloudtest.Vendor{
		VerifySignature: cloudtest.AWSVerifier("ec2", "eu-central-1"),
		Reject: func(error) cloudtest.Response {
			return ec2Error(401, "AuthFailure", "AWS was not able to validate the provided access credentials")
		},
		Action: func(_ *http.Request, body []byte) string {
			q, _ := url.ParseQuery(string(body))
			return q.Get("Action")
		},
		Respond: func(_ *http.Request, body []byte) cloudtest.Response {
			q, err := url.ParseQuery(string(body))
			if err != nil || q.Get("Version") != "2016-11-15" {
				return ec2Error(400, "InvalidParameterValue", "bad request")
			}
			action := q.Get("Action")
			id := q.Get("InstanceId") + q.Get("NetworkInterfaceId")
			switch action {
			case "DescribeAddresses":
				if q.Get("AllocationId.1") != allocationID {
					return ec2Error(400, "InvalidAllocationID.NotFound",
						"The allocation ID '"+q.Get("AllocationId.1")+"' does not exist")
				}
				item := "<publicIp>203.0.113.7</publicIp><allocationId>" + allocationID + "</allocationId><domain>vpc</domain>"
				for _, at := range w.attachedTo {
					item += "<instanceId>" + at + "</instanceId><associationId>eipassoc-1</associationId><networkInterfaceId>" +
						strings.Replace(at, "i-", "eni-", 1) + "</networkInterfaceId>"
				}
				return ec2Response(action, "<addressesSet><item>"+item+"</item></addressesSet>")

			case "AssociateAddress":
				if len(w.attachedTo) > 0 && q.Get("AllowReassociation") != "true" {
					return ec2Error(400, "Resource.AlreadyAssociated", "resource "+allocationID+" is already associated")
				}
				if private := q.Get("PrivateIpAddress"); private == "" || private == w.hostEIPAddress {
					w.hostEIPAddress = "" // a private address can have only one Elastic IP
				}

			case "DescribeNetworkInterfaces":
				if q.Get("Filter.1.Name") != "addresses.private-ip-address" || q.Get("Filter.1.Value.1") != privateIP {
					return ec2Error(400, "InvalidParameterValue", "bad filter")
				}
				var items string
				for _, at := range append([]string{"eni-0elsewhere"}, w.attachedTo...) { // an interface in another network has the same address
					items += "<item><networkInterfaceId>" + at +
						"</networkInterfaceId><subnetId>subnet-1</subnetId><vpcId>vpc-1</vpcId></item>"
				}
				return ec2Response(action, "<networkInterfaceSet>"+items+"</networkInterfaceSet>")

			case "AssignPrivateIpAddresses":
				if len(w.attachedTo) > 0 && q.Get("AllowReassignment") != "true" || q.Get("PrivateIpAddress.1") != privateIP {
					return ec2Error(400, "InvalidParameterValue", "already assigned")
				}
			case "DescribeRouteTables":
				return ec2Response(action, "<routeTableSet>"+ec2RouteTablesXML(w, q)+"</routeTableSet>")
			case "ReplaceRoute", "CreateRoute":
				return handleEC2RouteChange(w, q, id)
			default:
				return ec2Error(400, "InvalidAction", "The action "+action+" is not valid for this web service.")
			}

			w.changes++
			w.attachedTo = []string{id}
			return ec2Response(action, "<return>true</return>")
		},
	})
}

// ec2RouteTablesXML returns the requested route tables, deliberately in reverse order.
func ec2RouteTablesXML(w *addressState, q url.Values) string {
	var items string
	for i := range slices.Backward(routeTableIDs) {
		if q.Get("RouteTableId.1") != routeTableIDs[i] && q.Get("RouteTableId.2") != routeTableIDs[i] {
			continue
		}
		routes := "<item><destinationCidrBlock>10.77.0.0/16</destinationCidrBlock><gatewayId>local</gatewayId><state>active</state></item>"
		if at := w.attachedTo[i]; at != "" {
			state := "active"
			if w.blackhole {
				state = "blackhole"
			}
			routes += "<item><destinationCidrBlock>" + routeDestination + "</destinationCidrBlock><networkInterfaceId>" + at +
				"</networkInterfaceId><state>" + state + "</state></item>"
		}
		items += "<item><routeTableId>" + routeTableIDs[i] + "</routeTableId><routeSet>" + routes + "</routeSet></item>"
	}
	return items
}

func handleEC2RouteChange(w *addressState, q url.Values, id string) cloudtest.Response {
	action, i := q.Get("Action"), slices.Index(routeTableIDs, q.Get("RouteTableId"))
	switch {
	case i < 0 || q.Get("DestinationCidrBlock") != routeDestination:
		return ec2Error(400, "InvalidRouteTableID.NotFound", "The routeTable ID does not exist")
	case w.attachedTo[i] == "" && action == "ReplaceRoute":
		return ec2Error(400, "InvalidRoute.NotFound", "There is no route defined for '"+routeDestination+"' in the route table.")
	case w.attachedTo[i] != "" && action == "CreateRoute":
		return ec2Error(400, "RouteAlreadyExists", "The route identified by "+routeDestination+" already exists.")
	}
	w.changes++
	w.attachedTo[i] = id
	return ec2Response(action, "<return>true</return>")
}

func aliyunError(status int, code, message string) cloudtest.Response {
	return cloudtest.Response{Status: status, Body: fmt.Sprintf(
		`{"RequestId":"4EC4","HostId":"vpc.aliyuncs.com","Code":%q,"Message":%q}`, code, message)}
}

// startFakeAliyun starts a fake of the used parts of
// https://www.alibabacloud.com/help/en/vpc/developer-reference/api-vpc-2016-04-28-overview. Its
// operations are asynchronous.
func startFakeAliyun(t *testing.T, w *addressState) *cloudtest.Server {
	return cloudtest.Start(t, cloudtest.Vendor{
		VerifySignature: cloudtest.VerifyAliyun,
		Reject: func(reason error) cloudtest.Response {
			return aliyunError(400, "SignatureDoesNotMatch", "Specified signature does not match our calculation.")
		},
		Action: func(r *http.Request, _ []byte) string { return r.Header.Get("X-Acs-Action") },
		Respond: func(r *http.Request, _ []byte) cloudtest.Response {
			q := r.URL.Query()
			if r.Header.Get("X-Acs-Version") != "2016-04-28" || q.Get("RegionId") != "cn-hangzhou" {
				return aliyunError(400, "InvalidRegionId.NotFound", "The specified region is not found.")
			}
			action, id := r.Header.Get("X-Acs-Action"), q.Get("InstanceId")
			wantType := "EcsInstance"
			if strings.HasPrefix(id, "eni-") {
				wantType = "NetworkInterface"
			}
			if id != "" && q.Get("InstanceType") != wantType {
				return aliyunError(400, "InvalidInstanceType.ValueNotSupported",
					"The specified value of InstanceType is not supported.")
			}
			if action == "AssociateEipAddress" && wantType == "NetworkInterface" && q.Get("PrivateIpAddress") == "" {
				return aliyunError(400, "MissingParameter", "PrivateIpAddress is mandatory for this action.")
			}
			if action == "UnassociateHaVip" && q.Get("Force") != "True" && id == w.masterInstance() {
				return aliyunError(400, "Forbidden.UnassociateMaster",
					"Unassociating a master instance is not allowed unless the parameter Force is True.")
			}
			switch action {
			case "DescribeEipAddresses":
				return aliyunEIPResponse(w, q.Get("AllocationId"))
			case "DescribeHaVips":
				return aliyunHAVIPResponse(w, q.Get("Filter.1.Value.1"))
			case "AssociateEipAddress":
				if w.pendingOp != nil || len(w.attachedTo) > 0 {
					return aliyunError(400, "IncorrectEipStatus", "Current elastic IP status does not support this operation.")
				}
				w.startOperation("Associating", func() { w.attachedTo = []string{id} })

			case "UnassociateEipAddress", "UnassociateHaVip":
				if w.pendingOp != nil || !slices.Contains(w.attachedTo, id) {
					return aliyunError(400, "IncorrectEipStatus", "Current elastic IP status does not support this operation.")
				}
				w.startOperation("Unassociating", func() { w.attachedTo = slices.DeleteFunc(w.attachedTo, func(at string) bool { return at == id }) })

			case "AssociateHaVip":
				if w.pendingOp != nil {
					return aliyunError(400, "IncorrectHaVipStatus",
						"This operation is denied because status of the specified HaVip is neither Available nor InUse.")
				}
				if len(w.attachedTo) >= 2 || slices.Contains(w.attachedTo, id) {
					return aliyunError(400, "QuotaExceeded.HaVipInstance", "too many instances")
				}
				w.startOperation("Associating", func() { w.attachedTo = append(w.attachedTo, id) })
			}

			return cloudtest.Response{Body: `{"RequestId":"4EC4"}`}
		},
	})
}

// masterInstance returns the instance that receives a HAVIP's traffic. In this fake it is the first
// associated instance.
func (w *addressState) masterInstance() string {
	if w.unannounced || len(w.attachedTo) == 0 {
		return ""
	}
	return w.attachedTo[0]
}

func aliyunStatus(w *addressState) string {
	switch {
	case w.pendingStatus != "":
		return w.pendingStatus
	case len(w.attachedTo) > 0:
		return "InUse"
	}
	return "Available"
}

func aliyunEIPResponse(w *addressState, id string) cloudtest.Response {
	w.advance()
	all := []map[string]string{}
	if id == "eip-1" {
		e := map[string]string{"AllocationId": id, "IpAddress": "203.0.113.7", "Status": aliyunStatus(w),
			"InstanceId": "", "InstanceType": ""}
		if len(w.attachedTo) > 0 {
			e["InstanceId"], e["InstanceType"] = w.attachedTo[0], "EcsInstance"
		}
		all = append(all, e)
	}
	text, _ := json.Marshal(map[string]any{"TotalCount": len(all), "EipAddresses": map[string]any{"EipAddress": all}})
	return cloudtest.Response{Body: string(text)}
}

func aliyunHAVIPResponse(w *addressState, id string) cloudtest.Response {
	w.advance()
	all := []map[string]any{}
	if id == "havip-1" {
		all = append(all, map[string]any{"HaVipId": id, "IpAddress": privateIP, "Status": aliyunStatus(w),
			"AssociatedInstances": map[string]any{"associatedInstance": w.attachedTo}, "AssociatedInstanceType": "EcsInstance",
			"MasterInstanceId": w.masterInstance()})
	}
	text, _ := json.Marshal(map[string]any{"TotalCount": len(all), "HaVips": map[string]any{"HaVip": all}})
	return cloudtest.Response{Body: string(text)}
}

func tencentError(code, message string) cloudtest.Response {
	return cloudtest.Response{Body: fmt.Sprintf(`{"Response":{"Error":{"Code":%q,"Message":%q},"RequestId":"1c2d"}}`, code,
		message)}
}

// startFakeTencent starts a fake of the used parts of https://cloud.tencent.com/document/api/215.
func startFakeTencent(t *testing.T, w *addressState) *cloudtest.Server {
	return cloudtest.Start(t, cloudtest.Vendor{
		VerifySignature: cloudtest.TencentVerifier("vpc"),
		Reject: func(error) cloudtest.Response {
			return tencentError("AuthFailure.SignatureFailure", "The provided credentials could not be validated.")
		},
		Action: func(r *http.Request, _ []byte) string { return r.Header.Get("X-Tc-Action") },
		Respond: func(r *http.Request, body []byte) cloudtest.Response {
			var q struct {
				HaVipIds            []string
				HaVipAssociationSet []struct{ HaVipId, InstanceId, InstanceType string }
			}
			if err := json.Unmarshal(body, &q); err != nil || r.Header.Get("X-Tc-Version") != "2017-03-12" ||
				r.Header.Get("X-Tc-Region") != "ap-guangzhou" {
				return tencentError("InvalidParameter", "bad request")
			}
			if r.Header.Get("X-Tc-Action") == "AssociateHaVipInstance" {
				a := q.HaVipAssociationSet[0]
				if a.HaVipId != "havip-1" || a.InstanceType != "CVM" {
					return tencentError("InvalidParameterValue", "bad association")
				}
				w.changes++
				w.associated = append(w.associated, a.InstanceId)
				return cloudtest.Response{Body: `{"Response":{"RequestId":"1c2d"}}`}
			}

			if !slices.Equal(q.HaVipIds, []string{"havip-1"}) {
				return tencentError("ResourceNotFound", "The resource is not found: "+strings.Join(q.HaVipIds, ","))
			}
			w.advance()
			v := map[string]any{"HaVipId": "havip-1", "Vip": privateIP, "State": "UNBIND", "InstanceId": "",
				"NetworkInterfaceId": "", "CheckAssociate": w.checkAssociation}
			var set []map[string]string
			for _, m := range w.associated {
				set = append(set, map[string]string{"HaVipId": "havip-1", "InstanceId": m, "InstanceType": "CVM"})
			}
			v["HaVipAssociationSet"] = set
			if len(w.attachedTo) > 0 {
				v["State"], v["InstanceId"], v["NetworkInterfaceId"] = "AVAILABLE", w.attachedTo[0], "eni-of-"+w.attachedTo[0]
			}
			text, _ := json.Marshal(map[string]any{"Response": map[string]any{"TotalCount": 1,
				"HaVipSet": []any{v}, "RequestId": "1c2d"}})
			return cloudtest.Response{Body: string(text)}
		},
	})
}
