import io.fabric8.kubernetes.api.model.ConfigMapBuilder;
import io.fabric8.kubernetes.client.KubernetesClientBuilder;

/** Applies a config map with fabric8, and reads it from an informer, which watches over a WebSocket. */
final class Check {
  public static void main(String[] arguments) {
    try (var client = new KubernetesClientBuilder().build()) {
      var maps = client.configMaps().inNamespace("default");
      var wanted = new ConfigMapBuilder().withNewMetadata().withName("java").endMetadata().addToData("by", "java").build();
      maps.resource(wanted).serverSideApply();
      try (var informer = maps.inform()) {
        System.out.println(informer.getStore().getByKey("default/java").getData().get("by"));
      }
    }
  }
}
