// Creates, reads, updates and deletes each resource by the calls that Terraform's RabbitMQ provider makes to its client library, rabbit-hole.
// Prints one line for each step, with the fields that the provider keeps in its state. Arguments: the URL, a user and its password.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path"

	rh "github.com/michaelklishin/rabbit-hole/v3"
)

const vhost, user = "tf/prod", "tf-app"

type table = map[string]any

func report(step string, err error, fields func() any) {
	var answer rh.ErrorResponse
	switch {
	case errors.As(err, &answer):
		fmt.Println(step, "status", answer.StatusCode)
	case err != nil:
		fmt.Println(step, "error", err)
	default:
		text, _ := json.Marshal(fields())
		fmt.Println(step, string(text))
	}
}

func change(step string) func(*http.Response, error) {
	return func(response *http.Response, err error) {
		report(step, err, func() any { return response == nil || response.StatusCode < 400 })
	}
}

func readAll(c *rh.Client) {
	v, err := c.GetVhost(vhost)
	report("vhost", err, func() any { return []any{v.Name, v.Description, v.DefaultQueueType, v.Tracing} })
	if err == nil {
		limits, err := c.GetVhostLimits(vhost)
		report("limits", err, func() any { return limits })
	}
	u, err := c.GetUser(user)
	report("user", err, func() any { return []any{u.Name, u.Tags} })
	p, err := c.GetPermissionsIn(vhost, user)
	report("permissions", err, func() any { return p })
	t, err := c.GetTopicPermissionsIn(vhost, user)
	report("topic permissions", err, func() any { return t })
	x, err := c.GetExchange(vhost, "events")
	report("exchange", err, func() any { return []any{x.Name, x.Vhost, x.Type, x.Durable, x.AutoDelete, x.Arguments} })
	for _, name := range []string{"plain", "safe"} {
		q, err := c.GetQueue(vhost, name)
		report("queue", err, func() any { return []any{q.Name, q.Vhost, q.Durable, q.AutoDelete, q.Arguments} })
	}
	policy, err := c.GetPolicy(vhost, "short")
	report("policy", err, func() any { return policy })
	ceiling, err := c.GetOperatorPolicy(vhost, "ceiling")
	report("operator policy", err, func() any { return ceiling })
}

func put(c *rh.Client, round int) {
	change("put vhost")(c.PutVhost(vhost, rh.VhostSettings{Description: fmt.Sprint("round ", round), DefaultQueueType: []string{"", "classic"}[round]}))
	if round > 0 {
		change("delete limits")(c.DeleteVhostLimits(vhost, rh.VhostLimits{"max-connections", "max-queues"}))
	}
	change("put limits")(c.PutVhostLimits(vhost, rh.VhostLimitsValues{"max-connections": 10 + round}))
	change("put user")(c.PutUser(user, rh.UserSettings{Password: fmt.Sprint("secret ", round), Tags: []rh.UserTags{nil, {"monitoring", "management"}}[round]}))
	change("put permissions")(c.UpdatePermissionsIn(vhost, user, rh.Permissions{Configure: "", Write: ".*", Read: fmt.Sprint("^q", round)}))
	if round > 0 {
		change("clear topic permissions")(c.ClearTopicPermissionsIn(vhost, user))
	}
	change("put topic permissions")(c.UpdateTopicPermissionsIn(vhost, user, rh.TopicPermissions{Exchange: "amq.topic", Write: ".*", Read: fmt.Sprint("^t", round)}))
	definition := rh.PolicyDefinition{"max-length": 100 + round}
	change("put policy")(c.PutPolicy(vhost, "short", rh.Policy{Pattern: "^plain$", ApplyTo: "all", Priority: round, Definition: definition}))
	change("put operator policy")(c.PutOperatorPolicy(vhost, "ceiling", rh.OperatorPolicy{Pattern: ".*", ApplyTo: "queues", Definition: definition}))
}

// The provider takes a binding's id from the Location header, and finds it again by that.
func bindAndUnbind(c *rh.Client, binding rh.BindingInfo) {
	response, err := c.DeclareBinding(vhost, binding)
	if change("bind")(response, err); err != nil {
		return
	}
	binding.PropertiesKey, _ = url.PathUnescape(path.Base(response.Header.Get("Location")))
	list := c.ListQueueBindingsBetween
	if binding.DestinationType == "exchange" {
		list = c.ListExchangeBindingsBetween
	}
	read := func() {
		all, err := list(vhost, binding.Source, binding.Destination)
		found := []any{}
		for _, one := range all {
			found = append(found, []any{one.PropertiesKey == binding.PropertiesKey, one.Vhost, one.DestinationType, one.RoutingKey, one.Arguments})
		}
		report("binding", err, func() any { return found })
	}
	read()
	change("unbind")(c.DeleteBinding(vhost, binding))
	read()
}

func main() {
	c, _ := rh.NewClient(os.Args[1], os.Args[2], os.Args[3])
	overview, err := c.Overview()
	report("overview", err, func() any { return overview.RabbitMQVersion != "" })
	readAll(c)
	put(c, 0)
	change("admit")(c.UpdatePermissionsIn(vhost, os.Args[2], rh.Permissions{Configure: ".*", Write: ".*", Read: ".*"}))
	change("put exchange")(c.DeclareExchange(vhost, "events", rh.ExchangeSettings{Type: "topic", Durable: true, Arguments: table{"alternate-exchange": "amq.fanout"}}))
	change("put queue")(c.DeclareQueue(vhost, "plain", rh.QueueSettings{Durable: true, AutoDelete: true}))
	change("put queue")(c.DeclareQueue(vhost, "safe", rh.QueueSettings{Durable: true, Arguments: table{"x-queue-type": "quorum", "x-message-ttl": 5000}}))
	readAll(c)
	for _, key := range []string{"", "#", "a.*.b c"} {
		bindAndUnbind(c, rh.BindingInfo{Source: "events", Destination: "safe", DestinationType: "queue", RoutingKey: key, Arguments: table{}})
	}
	bindAndUnbind(c, rh.BindingInfo{Source: "events", Destination: "amq.direct", DestinationType: "exchange", RoutingKey: "k", Arguments: table{"a": "b"}})
	put(c, 1)
	readAll(c)
	for range 2 {
		change("delete operator policy")(c.DeleteOperatorPolicy(vhost, "ceiling"))
		change("delete policy")(c.DeletePolicy(vhost, "short"))
		change("delete queue")(c.DeleteQueue(vhost, "plain"))
		change("delete exchange")(c.DeleteExchange(vhost, "events"))
		change("clear topic permissions")(c.ClearTopicPermissionsIn(vhost, user))
		change("clear permissions")(c.ClearPermissionsIn(vhost, user))
		change("delete user")(c.DeleteUser(user))
		change("delete vhost")(c.DeleteVhost(vhost))
	}
	readAll(c)
}
