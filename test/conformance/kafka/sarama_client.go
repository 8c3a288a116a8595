// What a user of Sarama does, step by step: reads one JSON object, does it, prints what came of it as JSON.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/Shopify/sarama"
	"github.com/xdg-go/scram"
)

var step struct {
	Do, Topic, Group, CaFile string
	Port, Count, Partitions  int32
	Offset                   int64
	Sasl                     *struct{ Mechanism, Username, Password string }
	Batches                  []struct {
		Codec  string
		Values []string
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func until(holds func() bool) {
	for !holds() {
		time.Sleep(10 * time.Millisecond)
	}
}

// Sarama leaves the arithmetic of SCRAM to its user.
type scramClient struct{ *scram.ClientConversation }

func (client *scramClient) Begin(user, password, identity string) error {
	hash := scram.SHA256
	if step.Sasl.Mechanism == sarama.SASLTypeSCRAMSHA512 {
		hash = scram.SHA512
	}
	client.ClientConversation = must(hash.NewClient(user, password, identity)).NewConversation()
	return nil
}

func access() ([]string, *sarama.Config) {
	config := sarama.NewConfig()
	config.Version = sarama.V2_1_0_0
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Group.Heartbeat.Interval = 300 * time.Millisecond
	if step.CaFile != "" {
		config.Net.TLS.Enable = true
		config.Net.TLS.Config = &tls.Config{RootCAs: x509.NewCertPool()}
		config.Net.TLS.Config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(step.CaFile)))
	}
	if step.Sasl != nil {
		sasl := &config.Net.SASL
		sasl.Enable, sasl.User, sasl.Password = true, step.Sasl.Username, step.Sasl.Password
		sasl.Mechanism = sarama.SASLMechanism(step.Sasl.Mechanism)
		sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &scramClient{} }
	}
	return []string{fmt.Sprintf("localhost:%d", step.Port)}, config
}

func produce() any {
	codecs := map[string]sarama.CompressionCodec{"gzip": sarama.CompressionGZIP, "snappy": sarama.CompressionSnappy, "lz4": sarama.CompressionLZ4}
	for _, batch := range step.Batches {
		brokers, config := access()
		config.Net.MaxOpenRequests = 1
		config.Producer.Idempotent, config.Producer.RequiredAcks = true, sarama.WaitForAll
		config.Producer.Return.Successes = true
		config.Producer.Compression = codecs[batch.Codec]
		producer := must(sarama.NewSyncProducer(brokers, config))
		for _, value := range batch.Values {
			_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: step.Topic, Value: sarama.StringEncoder(value)})
			check(err)
		}
		check(producer.Close())
	}
	return nil
}

type member struct {
	sarama.ConsumerGroup
	partitions atomic.Int32
	values     chan string
}

func (one *member) Setup(session sarama.ConsumerGroupSession) error {
	one.partitions.Store(int32(len(session.Claims()[step.Topic])))
	return nil
}

func (one *member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (one *member) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
		one.values <- string(message.Value)
	}
	return nil
}

func join() *member {
	brokers, config := access()
	one := &member{ConsumerGroup: must(sarama.NewConsumerGroup(brokers, step.Group, config)), values: make(chan string)}
	go func() {
		for one.Consume(context.Background(), []string{step.Topic}, one) == nil {
		}
	}()
	return one
}

func consume() any {
	one := join()
	values := make([]string, step.Count)
	for index := range values {
		values[index] = <-one.values
	}
	check(one.Close())
	// Sarama only logs a commit that fails.
	offsets := must(must(sarama.NewClusterAdmin(access())).ListConsumerGroupOffsets(step.Group, map[string][]int32{step.Topic: {0}}))
	if committed := offsets.GetBlock(step.Topic, 0).Offset; committed != int64(step.Count) {
		panic(fmt.Sprint("the committed offset is ", committed))
	}
	return values
}

func share() any {
	first := join()
	hasAll := func() bool { return first.partitions.Load() == step.Partitions }
	until(hasAll)
	second := join()
	until(func() bool { return !hasAll() && second.partitions.Load() > 0 })
	together := []int32{first.partitions.Load(), second.partitions.Load()}
	check(second.Close())
	until(hasAll)
	check(first.Close())
	return together
}

func seek() any {
	client := must(sarama.NewClient(access()))
	message := <-must(must(sarama.NewConsumerFromClient(client)).ConsumePartition(step.Topic, 0, step.Offset)).Messages()
	first, end := must(client.GetOffset(step.Topic, 0, sarama.OffsetOldest)), must(client.GetOffset(step.Topic, 0, sarama.OffsetNewest))
	return []any{first, end, string(message.Value)}
}

func admin() any {
	client := must(sarama.NewClusterAdmin(access()))
	minute := "60000"
	wanted := sarama.TopicDetail{NumPartitions: 2, ReplicationFactor: 1, ConfigEntries: map[string]*string{"retention.ms": &minute}}
	check(client.CreateTopic(step.Topic, &wanted, false))
	check(client.CreatePartitions(step.Topic, 3, nil, false))
	found := must(client.ListTopics())[step.Topic]
	groups := must(client.ListConsumerGroups())
	check(client.DeleteTopic(step.Topic))
	_, isThere := must(client.ListTopics())[step.Topic]
	return []any{found.NumPartitions, found.ConfigEntries["retention.ms"], len(groups) > 0, isThere}
}

func main() {
	check(json.Unmarshal([]byte(os.Args[1]), &step))
	steps := map[string]func() any{"produce": produce, "consume": consume, "share": share, "seek": seek, "admin": admin}
	check(json.NewEncoder(os.Stdout).Encode(steps[step.Do]()))
}
