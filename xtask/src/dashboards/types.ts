// What Grafana's own types say of a dashboard. `types.rs` puts the dashboards below, each with `satisfies Dashboard & Panels`.
import type * as schema from "@grafana/schema";
import type * as bargauge from "./node_modules/@grafana/schema/dist/types/raw/composable/bargauge/panelcfg/x/types.gen";
import type * as heatmap from "./node_modules/@grafana/schema/dist/types/raw/composable/heatmap/panelcfg/x/types.gen";
import type * as stat from "./node_modules/@grafana/schema/dist/types/raw/composable/stat/panelcfg/x/types.gen";
import type * as statetimeline from "./node_modules/@grafana/schema/dist/types/raw/composable/statetimeline/panelcfg/x/types.gen";
import type * as table from "./node_modules/@grafana/schema/dist/types/raw/composable/table/panelcfg/x/types.gen";
import type * as timeseries from "./node_modules/@grafana/schema/dist/types/raw/composable/timeseries/panelcfg/x/types.gen";

// JSON has the value of an enum where TypeScript has its name.
type Json<T> = T extends string ? `${T}` : T extends object ? { [Key in keyof T]: Json<T[Key]> } : T;
type Of<Type, Options, Custom = {}> = {
  type: Type;
  options: Json<Options>;
  fieldConfig: { defaults: { custom: Json<Custom> } };
};
// The Prometheus data source reads the query of an annotation from these fields.
type Annotation = Json<schema.AnnotationQuery> & Record<"expr" | "step" | "titleFormat" | "textFormat" | "tagKeys", string>;
type Dashboard = Omit<Json<schema.Dashboard>, "annotations"> & { annotations: { list: Annotation[] } };
type Panels = {
  panels: (
    | { type: "row" }
    | Of<"bargauge", bargauge.Options>
    | Of<"heatmap", heatmap.Options, heatmap.FieldConfig>
    | Of<"stat", stat.Options>
    | Of<"state-timeline", statetimeline.Options, statetimeline.FieldConfig>
    | Of<"table", table.Options>
    | Of<"timeseries", timeseries.Options, timeseries.FieldConfig>
  )[];
};

