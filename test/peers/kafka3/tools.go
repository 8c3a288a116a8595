// Makes the calls of two tools that use Sarama, and prints what they see: Terraform's Kafka provider, and Telegraf's consumer.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/IBM/sarama"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[A any](value A, err error) A {
	check(err)
	return value
}

// A broker may apply a change after it has answered, so the provider reads until it sees the planned state.
func await(wanted string, read func() any) {
	for attempt := 0; attempt < 200 && fmt.Sprint(read()) != wanted; attempt++ {
		time.Sleep(50 * time.Millisecond)
	}
	fmt.Println(read())
}

func text(value string) *string { return &value }

func terraform(brokers []string) {
	config := sarama.NewConfig()
	config.Version = sarama.V2_7_0_0
	config.Metadata.AllowAutoTopicCreation = false
	admin := must(sarama.NewClusterAdmin(brokers, config))
	const topic = "planned"
	managed := func() any {
		entries, _ := admin.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource, Name: topic})
		values := map[string]string{}
		for _, entry := range entries {
			if entry.Source != sarama.SourceDefault && entry.Source != sarama.SourceStaticBroker {
				values[entry.Name] = entry.Value
			}
		}
		return values
	}
	partitions := func() any { return len(must(admin.DescribeTopics([]string{topic}))[0].Partitions) }
	planned := map[string]*string{"cleanup.policy": text("delete"), "segment.bytes": text("1073741824")}
	check(admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: 2, ReplicationFactor: 1, ConfigEntries: planned}, false))
	await("map[cleanup.policy:delete segment.bytes:1073741824]", managed)
	check(admin.AlterConfig(sarama.TopicResource, topic, map[string]*string{"retention.ms": text("604800000")}, false))
	await("map[retention.ms:604800000]", managed)
	check(admin.CreatePartitions(topic, 3, nil, false))
	await("3", partitions)
	fmt.Println(len(must(admin.ListPartitionReassignments(topic, []int32{0, 1, 2}))[topic]))

	resource := sarama.Resource{ResourceType: sarama.AclResourceTopic, ResourceName: topic, ResourcePatternType: sarama.AclPatternPrefixed}
	acl := sarama.Acl{Principal: "User:planner", Host: "*", Operation: sarama.AclOperationRead, PermissionType: sarama.AclPermissionAllow}
	check(admin.CreateACL(resource, acl))
	filter := sarama.AclFilter{
		ResourceType: sarama.AclResourceTopic, ResourcePatternTypeFilter: sarama.AclPatternAny, Principal: &acl.Principal,
		Operation: sarama.AclOperationAny, PermissionType: sarama.AclPermissionAny,
	}
	await("1", func() any { return len(must(admin.ListAcls(filter))) })
	deleted := must(admin.DeleteACL(filter, false))[0]
	fmt.Println(deleted.Resource == resource, deleted.Acl == acl)
	check(admin.DeleteTopic(topic))
	await("0", partitions)
}

type printer struct{ stop func() }

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (one printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		fmt.Println(message.Offset, string(message.Key), len(message.Value), message.Timestamp.UnixMilli())
		session.MarkMessage(message, "")
		if message.Offset+1 == claim.HighWaterMarkOffset() {
			one.stop()
		}
	}
	return nil
}

// These are the defaults of the input kafka_consumer in Telegraf 1.37.
func telegraf(brokers []string) {
	config := sarama.NewConfig()
	config.Version, config.ClientID = sarama.V0_10_2_0, "Telegraf"
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Return.Errors = true
	group := must(sarama.NewConsumerGroup(brokers, "telegraf_metrics_consumers", config))
	running, stop := context.WithCancel(context.Background())
	check(group.Consume(running, []string{"telegraf"}, printer{stop}))
	check(group.Close())
}

func main() {
	map[string]func([]string){"terraform": terraform, "telegraf": telegraf}[os.Args[1]](os.Args[2:])
}
