import java.util.Properties;
import java.util.Random;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Apache Kafka's client as a program of paced-producers.ts. */
public final class PacedProducer {
  private static final int BURST_MS_MAX = 100;

  public static void main(String[] args) throws Exception {
    Properties settings = new Properties();
    settings.put("bootstrap.servers", args[0]);
    for (int at = 4; at < args.length; at++) settings.put(args[at].split("=")[0], args[at].split("=")[1]);
    int perSecond = Integer.parseInt(args[2]);
    byte[] value = new byte[Integer.parseInt(args[3])];
    Random random = new Random(1);
    try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
      producer.partitionsFor(args[1]);
      long startNs = System.nanoTime();
      for (long sent = 0; ; Thread.sleep(random.nextInt(BURST_MS_MAX))) {
        long due = (System.nanoTime() - startNs) * perSecond / 1_000_000_000;
        for (; sent < due; sent++) producer.send(new ProducerRecord<>(args[1], value));
      }
    }
  }
}
