package config

import (
	"fmt"
	"regexp"
	"strings"
)

// Webhook configures HTTP requests that publish the current primary to an external service.
type Webhook struct {
	URL        string           `key:"url"`
	Method     string           `key:"method"`
	Body       string           `key:"body"`
	Expect     string           `key:"expect"`
	Headers    []string         `key:"headers"`
	SecretFile string           `key:"secret_file"`
	Sign       bool             `key:"sign"`
	Then       []WebhookRequest `key:"then"`
	Observe    WebhookReadBack  `key:"observe"`
	TLS        TLS              `key:"tls"`
}

// WebhookRequest is an additional HTTP request that a webhook sends after its first one.
type WebhookRequest struct {
	URL    string `key:"url"`
	Method string `key:"method"`
	Body   string `key:"body"`
	Expect string `key:"expect"`
}

// WebhookReadBack configures the HTTP request that asks the external service which primary it
// currently points to.
type WebhookReadBack struct {
	URL   string `key:"url"`
	JSON  string `key:"json"`
	Match string `key:"match"`
}

func webhookKeys() []Key {
	keys := append(webhookRequestKeys("endpoints[].webhook.",
		"The URL of an HTTP service to which Baton sends the current primary. Like body, it is a template."),
		newKey("endpoints[].webhook.headers", StringList).sameOnAllNodes().withExample(
			"['Content-Type: application/json', 'Authorization: Bearer {{secret}}']").withValidator(validateHeader).
			withDoc("The headers of every request. Their values are templates."),
		newKey("endpoints[].webhook.secret_file", File).sameOnAllNodes().
			withDoc("The file that contains the secret for signatures. Templates can use it as `{{secret}}`."),
		newKey("endpoints[].webhook.sign", Boolean).withDefault("true").sameOnAllNodes().
			withDoc("Add the headers X-Baton-Timestamp and X-Baton-Signature, an HMAC-SHA256 of the timestamp, a dot and the body. Without a secret, requests are not signed."),
		newKey("endpoints[].webhook.then", BlockList).sameOnAllNodes().
			withDoc("Additional requests, each sent after the previous one has succeeded, for example to publish the value that was written."),
	)

	keys = append(keys, webhookRequestKeys("endpoints[].webhook.then[].", "The URL of the request.")...)
	keys = append(keys,
		newKey("endpoints[].webhook.observe.url", Text).sameOnAllNodes().withExample(
			"https://nacos.example.com/nacos/v2/cs/config?dataId=shop-primary&group=DB").withValidator(validateTemplateURL).
			withDoc("The URL from which Baton reads (GET) the primary that the service currently has: a node name, an address with or without a port, or Baton's own value. Status 404 means no primary. Without this key, Baton cannot verify the endpoint: it resends the request at every check interval, and the status reports this."),
		newKey("endpoints[].webhook.observe.json", Text).sameOnAllNodes().withExample("/data").
			withFormat(isJSONPointer, "is not a valid JSON pointer", "use a value such as /data/value").
			withDoc("A JSON pointer (RFC 6901) to the primary in the response."),
		newKey("endpoints[].webhook.observe.match", Text).sameOnAllNodes().withExample(`'primary=(\S+)'`).withValidator(validateSingleGroupRegexp).
			withDoc("A regular expression with one group that extracts the primary, as an alternative to json. If neither is set, the whole response is used."),
	)
	return append(keys, tlsKeys("endpoints[].webhook")...)
}

func webhookRequestKeys(path, urlDoc string) []Key {
	return []Key{
		newKey(path+"url", Text).sameOnAllNodes().withExample("https://nacos.example.com/nacos/v2/cs/config").withDoc(urlDoc).
			asRequiredWithHint("specify the URL of the request, such as https://config.example.com/shop").withValidator(validateTemplateURL),
		newChoiceKey(path+"method", "method", "POST", "PUT", "PATCH", "GET", "DELETE").withDefault("POST").sameOnAllNodes().
			withDoc("The HTTP method of the request."),
		newKey(path+"body", Text).withDefault("{{.Value}}").sameOnAllNodes().withExample(
			"'dataId=shop-primary&group=DB&content={{urlquery .Value}}'").withValidator(validateTemplate).
			withDoc("The request body, as a Go text/template. It can use .Cluster, .Epoch, .Planned, .Primary and .Replicas (each with .Node, .Address, .Port and .HostPort), .Value, .Healthy and .Sequence (with replicas: true), and the functions json, urlquery and secret."),
		newKey(path+"expect", Text).sameOnAllNodes().withExample(`'"code":\s*0'`).withValidator(validateRegexp).
			withDoc("A regular expression that the response must match, for services that report errors with status 200. If empty, any 2xx status is a success."),
	}
}

func validateHeader(text string) (what, remedy string) {
	name, value, ok := strings.Cut(text, ":")
	if !ok || name == "" || strings.ContainsAny(name, " \t") {
		return fmt.Sprintf("%q is not a valid header", text), "use the form 'Name: value', in quotes"
	}
	return validateTemplate(value)
}

func isJSONPointer(text string) bool { return strings.HasPrefix(text, "/") }

func validateSingleGroupRegexp(text string) (what, remedy string) {
	if what, remedy = validateRegexp(text); what != "" {
		return what, remedy
	}
	if n := regexp.MustCompile(text).NumSubexp(); n != 1 {
		return fmt.Sprintf("%s has %d groups", text, n),
			"put only the part that identifies the primary in parentheses"
	}
	return "", ""
}

func (l *loader) validateWebhook(block string, endpoint Endpoint) {
	o := endpoint.Webhook.Observe
	if o.URL == "" && (o.JSON != "" || o.Match != "") {
		l.reportError(block+".observe.url", "is missing", "specify the URL to query, or remove observe")
	}
	if o.JSON != "" && o.Match != "" {
		l.reportError(block+".observe", "has both json and match", "keep only one of them")
	}
}
