import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Scanner;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * A Flink job that copies the topic `numbers` to the topic `copies` exactly once.
 *
 *     FlinkCopy BOOTSTRAP PARALLELISM CHECKPOINT_INTERVAL [SAVEPOINT]
 *
 * It reads commands from stdin. `save NAME` takes a savepoint, and `stop NAME` also commits the
 * copies and ends the job. When the savepoint is complete, NAME is a link to it.
 */
public class FlinkCopy {
    private static final Map<String, String> LOOPBACK_ONLY = Map.of(
        "jobmanager.bind-host", "127.0.0.1",
        "jobmanager.rpc.address", "127.0.0.1",
        "taskmanager.bind-host", "127.0.0.1",
        "taskmanager.host", "127.0.0.1",
        "rest.bind-address", "127.0.0.1",
        "rest.address", "127.0.0.1",
        "rest.bind-port", "0");

    public static void main(String[] arguments) throws Exception {
        Configuration configuration = Configuration.fromMap(LOOPBACK_ONLY);
        configuration.setString("parallelism.default", arguments[1]);
        configuration.setString("execution.checkpointing.interval", arguments[2]);
        // The first checkpoint comes at a random time between this pause and the interval.
        configuration.setString("execution.checkpointing.min-pause", arguments[2]);
        if (arguments.length > 3) {
            configuration.setString("execution.state-recovery.path", arguments[3]);
        }
        JobClient job = start(arguments[0], configuration);

        String directory = Path.of("savepoints").toUri().toString();
        Scanner commands = new Scanner(System.in);
        while (commands.hasNext()) {
            var savepoint = commands.next().equals("stop")
                ? job.stopWithSavepoint(false, directory, SavepointFormatType.CANONICAL)
                : job.triggerSavepoint(directory, SavepointFormatType.CANONICAL);
            Path path = Path.of(savepoint.get().replaceFirst("^file:", ""));
            Files.createSymbolicLink(Path.of(commands.next()), path);
        }
        System.exit(0);
    }

    private static JobClient start(String bootstrap, Configuration configuration) throws Exception {
        KafkaSource<String> source = KafkaSource.<String>builder()
            .setBootstrapServers(bootstrap)
            .setGroupId("flink")
            .setTopics("numbers")
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        KafkaSink<String> sink = KafkaSink.<String>builder()
            .setBootstrapServers(bootstrap)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("flink")
            // Flink's default of an hour is above the limit of the brokers, as with Kafka. A
            // test waits less than this, so it fails if Flink leaves a transaction open.
            .setProperty("transaction.timeout.ms", "900000")
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                .setTopic("copies")
                .setKeySerializationSchema(new SimpleStringSchema())
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
            .build();
        var environment = StreamExecutionEnvironment.createLocalEnvironment(configuration);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "numbers").uid("source")
            .sinkTo(sink).uid("sink");
        return environment.executeAsync();
    }
}
