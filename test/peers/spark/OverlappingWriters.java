import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes to some topics until it is killed. Usage: OverlappingWriters BOOTSTRAP NAME TOPIC,TOPIC…
 *
 * Three producers run transactions without a pause, so that some transaction is always open. A transaction writes one record to
 * each topic, one after the other, and every fifth transaction aborts. A fourth producer writes without transactions. A record's
 * value is "committed", "aborted" or "plain", followed by a name that the records of one round share. Each producer prints its name
 * after its sixth round. Any error ends the process.
 */
public final class OverlappingWriters {
  private static final int TRANSACTIONAL_PRODUCERS = 3;
  private static final int ABORT_EVERY = 5;
  private static final int KEYS = 7;
  private static final long PAUSE_MS = 60;

  public static void main(String[] args) {
    for (int index = 0; index <= TRANSACTIONAL_PRODUCERS; index++) {
      String name = args[1] + "-" + index;
      boolean isTransactional = index < TRANSACTIONAL_PRODUCERS;
      new Thread(() -> {
        try {
          write(args[0], name, args[2].split(","), isTransactional);
        } catch (Exception error) {
          error.printStackTrace();
          Runtime.getRuntime().halt(1);
        }
      }).start();
    }
  }

  private static void write(String bootstrap, String name, String[] topics, boolean isTransactional) throws Exception {
    Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", bootstrap));
    if (isTransactional) settings.put("transactional.id", name);
    var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    if (isTransactional) producer.initTransactions();
    for (long round = 1; ; round++) {
      String kind = !isTransactional ? "plain" : round % ABORT_EVERY == 0 ? "aborted" : "committed";
      if (isTransactional) producer.beginTransaction();
      for (String topic : topics) {
        producer.send(new ProducerRecord<>(topic, "key-" + round % KEYS, kind + " " + name + "/" + round)).get();
        Thread.sleep(PAUSE_MS);
      }
      if (kind.equals("committed")) producer.commitTransaction();
      if (kind.equals("aborted")) producer.abortTransaction();
      if (round == ABORT_EVERY + 1) System.out.println(name);
    }
  }
}
