import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.Trigger;

/**
 * A query of Spark's structured streaming that copies the topic `numbers` to the topic `copies`.
 *
 *     SparkCopy BOOTSTRAP
 *
 * It continues from the directory `checkpoints`, if that exists.
 */
public class SparkCopy {
    public static void main(String[] arguments) throws Exception {
        SparkSession spark = SparkSession.builder()
            .master("local[2]")
            .config("spark.driver.bindAddress", "127.0.0.1")
            .config("spark.driver.host", "127.0.0.1")
            .config("spark.ui.enabled", false)
            .getOrCreate();
        spark.readStream()
            .format("kafka")
            .option("kafka.bootstrap.servers", arguments[0])
            .option("subscribe", "numbers")
            .option("startingOffsets", "earliest")
            .load()
            .selectExpr("value AS key", "value")
            .writeStream()
            .format("kafka")
            .option("kafka.bootstrap.servers", arguments[0])
            .option("topic", "copies")
            .option("checkpointLocation", "checkpoints")
            .trigger(Trigger.ProcessingTime("2 seconds"))
            .start()
            .awaitTermination();
    }
}
