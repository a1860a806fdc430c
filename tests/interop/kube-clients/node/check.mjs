// Creates and watches a config map with the official client. The first argument is the directory of the packages.
import { createRequire } from "node:module";

const { KubeConfig, CoreV1Api, Watch } = await import(createRequire(`${process.argv[2]}/`).resolve("@kubernetes/client-node"));
const config = new KubeConfig();
config.loadFromDefault();
const body = { metadata: { name: "node" }, data: { by: "node" } };
await config.makeApiClient(CoreV1Api).createNamespacedConfigMap({ namespace: "default", body });
const show = (_, object) => {
  console.log(object.data.by);
  process.exit();
};
await new Watch(config).watch("/api/v1/configmaps", { fieldSelector: "metadata.name=node" }, show, console.error);
