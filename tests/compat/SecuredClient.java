import java.io.FileInputStream;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes a record and prints what its group reads: `SecuredClient FILE TOPIC`. */
class SecuredClient {
    public static void main(String[] arguments) throws Exception {
        Properties properties = new Properties();
        properties.load(new FileInputStream(arguments[0]));
        String topic = arguments[1];
        StringSerializer serializer = new StringSerializer();
        try (var producer = new KafkaProducer<>(properties, serializer, serializer)) {
            producer.send(new ProducerRecord<>(topic, "hello")).get();
        }
        properties.put("group.id", topic);
        properties.put("auto.offset.reset", "earliest");
        StringDeserializer deserializer = new StringDeserializer();
        try (var consumer = new KafkaConsumer<>(properties, deserializer, deserializer)) {
            consumer.subscribe(List.of(topic));
            System.out.println(consumer.poll(Duration.ofMinutes(1)).iterator().next().value());
            consumer.commitSync();
        }
    }
}
