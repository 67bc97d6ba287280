// Writes a record with franz-go and prints what its group reads: `secured FILE TOPIC`.
// tests/compat/test_secure.py runs it.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func main() {
	settings := map[string]string{}
	for line := range strings.Lines(string(must(os.ReadFile(os.Args[1])))) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		settings[name] = value
	}
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM(must(os.ReadFile(settings["ssl.ca.location"])))
	user := scram.Auth{User: settings["sasl.username"], Pass: settings["sasl.password"]}
	topic, background := os.Args[2], context.Background()
	client := must(kgo.NewClient(
		kgo.SeedBrokers(settings["bootstrap.servers"]),
		kgo.DialTLSConfig(&tls.Config{RootCAs: authorities}),
		kgo.SASL(user.AsSha256Mechanism()),
		kgo.ConsumeTopics(topic),
		kgo.ConsumerGroup(topic),
	))
	must(client.ProduceSync(background, &kgo.Record{Topic: topic, Value: []byte("hello")}).First())
	record := client.PollFetches(background).Records()[0]
	fmt.Println(string(must(record, client.CommitRecords(background, record)).Value))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
