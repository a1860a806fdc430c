"""Creates, changes and watches a config map with the official client."""

from kubernetes import client, config, watch  # type: ignore[import-not-found]

config.load_kube_config()
api = client.CoreV1Api()
api.create_namespaced_config_map("default", {"metadata": {"name": "python"}})
api.patch_namespaced_config_map("python", "default", {"data": {"by": "python"}})
events = watch.Watch().stream(
    api.list_namespaced_config_map, "default", field_selector="metadata.name=python"
)
print(next(events)["object"].data["by"])
