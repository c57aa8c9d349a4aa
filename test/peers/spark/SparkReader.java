import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import org.apache.spark.sql.SparkSession;

/**
 * Runs batch queries on Spark's Kafka source, in local mode. Each line of the input is a JSON object with the source's options.
 * The output for it is one line, a JSON array of the records.
 */
public final class SparkReader {
  public static void main(String[] args) {
    var json = new ObjectMapper();
    var lines = new BufferedReader(new InputStreamReader(System.in));
    try {
      var spark = SparkSession.builder()
          .master("local[2]")
          .config("spark.ui.enabled", false)
          .config("spark.driver.host", "127.0.0.1")
          .getOrCreate();
      for (String line; (line = lines.readLine()) != null; ) {
        var records = spark.read()
            .format("kafka")
            .options(json.readValue(line, new TypeReference<Map<String, String>>() {}))
            .load()
            .selectExpr("topic", "partition", "offset", "CAST(key AS STRING)", "CAST(value AS STRING)")
            .toJSON()
            .collectAsList();
        System.out.println("[" + String.join(",", records) + "]");
      }
    } catch (Exception error) {
      error.printStackTrace();
    }
    // Spark's threads would keep the process alive.
    Runtime.getRuntime().halt(1);
  }
}
