package copy;

import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.kafka.autoconfigure.KafkaProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Profile;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.ShareKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultShareConsumerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.AfterRollbackProcessor;
import org.springframework.kafka.listener.DefaultAfterRollbackProcessor;
import org.springframework.stereotype.Component;
import org.springframework.util.backoff.FixedBackOff;

/**
 * A Spring Boot application that copies the topic `numbers` to the topic `copies`.
 *
 * The active profile selects one of its listeners. test_spring.py has the properties of each.
 */
@SpringBootApplication
public class SpringCopy {
    private static final int FAIL_EVERY = 25;

    public static void main(String[] arguments) {
        SpringApplication.run(SpringCopy.class, arguments);
    }

    abstract static class Listener {
        @Autowired private KafkaTemplate<String, String> template;

        void copy(String number) {
            template.send("copies", number, number).join();
        }

        static void failForSome(String number) {
            if (Integer.parseInt(number) % FAIL_EVERY == 0) {
                throw new IllegalStateException("deliberate failure for " + number);
            }
        }
    }

    /** Some records fail once after their copy was sent, so that their transaction is aborted. */
    @Component
    @Profile("transactions")
    static class Transactions extends Listener {
        private final Set<String> seen = ConcurrentHashMap.newKeySet();

        /** By default, Spring skips a record after ten failures, which a dead node could cause. */
        @Bean
        static AfterRollbackProcessor<Object, Object> retryForever() {
            return new DefaultAfterRollbackProcessor<>(
                new FixedBackOff(100, FixedBackOff.UNLIMITED_ATTEMPTS));
        }

        @KafkaListener(topics = "numbers")
        void listen(String number) {
            copy(number);
            if (seen.add(number)) {
                failForSome(number);
            }
        }
    }

    /** Some records are copied only when they come from a retry topic. */
    @Component
    @Profile("retries")
    static class Retries extends Listener {
        @KafkaListener(topics = "numbers")
        void listen(ConsumerRecord<String, String> record) {
            if (record.topic().equals("numbers")) {
                failForSome(record.value());
            }
            copy(record.value());
        }
    }

    /** The records come from a share group. */
    @Component
    @Profile("shares")
    static class Shares extends Listener {
        @Bean
        static ShareKafkaListenerContainerFactory<String, String> shares(KafkaProperties kafka) {
            Map<String, Object> config = Map.of(
                "bootstrap.servers", kafka.getBootstrapServers(),
                "key.deserializer", StringDeserializer.class,
                "value.deserializer", StringDeserializer.class);
            return new ShareKafkaListenerContainerFactory<>(
                new DefaultShareConsumerFactory<>(config));
        }

        @KafkaListener(topics = "numbers", groupId = "spring", containerFactory = "shares")
        void listen(ConsumerRecord<String, String> record) {
            copy(record.value());
        }
    }
}
