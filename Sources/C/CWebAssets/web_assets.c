// Embeds the web page. The compiler reports each #embed as a dependency, so a changed file is
// embedded again by the next build. WebPageTests checks that no file is missing here.

#include "web_assets.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char admin_js[] = {
#embed "../../Services/WebPage/Assets/admin.js"
};
static const unsigned char api_js[] = {
#embed "../../Services/WebPage/Assets/api.js"
};
static const unsigned char app_js[] = {
#embed "../../Services/WebPage/Assets/app.js"
};
static const unsigned char base_css[] = {
#embed "../../Services/WebPage/Assets/base.css"
};
static const unsigned char chart_js[] = {
#embed "../../Services/WebPage/Assets/chart.js"
};
static const unsigned char components_css[] = {
#embed "../../Services/WebPage/Assets/components.css"
};
static const unsigned char components_js[] = {
#embed "../../Services/WebPage/Assets/components.js"
};
static const unsigned char dialog_js[] = {
#embed "../../Services/WebPage/Assets/dialog.js"
};
static const unsigned char dom_js[] = {
#embed "../../Services/WebPage/Assets/dom.js"
};
static const unsigned char format_js[] = {
#embed "../../Services/WebPage/Assets/format.js"
};
static const unsigned char graphics_css[] = {
#embed "../../Services/WebPage/Assets/graphics.css"
};
static const unsigned char icon_svg[] = {
#embed "../../Services/WebPage/Assets/icon.svg"
};
static const unsigned char impact_js[] = {
#embed "../../Services/WebPage/Assets/impact.js"
};
static const unsigned char index_html[] = {
#embed "../../Services/WebPage/Assets/index.html"
};
static const unsigned char layout_js[] = {
#embed "../../Services/WebPage/Assets/layout.js"
};
static const unsigned char map_js[] = {
#embed "../../Services/WebPage/Assets/map.js"
};
static const unsigned char mesh_js[] = {
#embed "../../Services/WebPage/Assets/mesh.js"
};
static const unsigned char problems_js[] = {
#embed "../../Services/WebPage/Assets/problems.js"
};
static const unsigned char qr_js[] = {
#embed "../../Services/WebPage/Assets/qr.js"
};
static const unsigned char remote_js[] = {
#embed "../../Services/WebPage/Assets/remote.js"
};
static const unsigned char table_js[] = {
#embed "../../Services/WebPage/Assets/table.js"
};
static const unsigned char views_access_js[] = {
#embed "../../Services/WebPage/Assets/views/access.js"
};
static const unsigned char views_audit_js[] = {
#embed "../../Services/WebPage/Assets/views/audit.js"
};
static const unsigned char views_cluster_js[] = {
#embed "../../Services/WebPage/Assets/views/cluster.js"
};
static const unsigned char views_diagnostics_js[] = {
#embed "../../Services/WebPage/Assets/views/diagnostics.js"
};
static const unsigned char views_dns_js[] = {
#embed "../../Services/WebPage/Assets/views/dns.js"
};
static const unsigned char views_guests_js[] = {
#embed "../../Services/WebPage/Assets/views/guests.js"
};
static const unsigned char views_machine_js[] = {
#embed "../../Services/WebPage/Assets/views/machine.js"
};
static const unsigned char views_machines_js[] = {
#embed "../../Services/WebPage/Assets/views/machines.js"
};
static const unsigned char views_overview_js[] = {
#embed "../../Services/WebPage/Assets/views/overview.js"
};
static const unsigned char views_routes_js[] = {
#embed "../../Services/WebPage/Assets/views/routes.js"
};
static const unsigned char views_services_js[] = {
#embed "../../Services/WebPage/Assets/views/services.js"
};
static const unsigned char views_settings_js[] = {
#embed "../../Services/WebPage/Assets/views/settings.js"
};
static const unsigned char wireguard_js[] = {
#embed "../../Services/WebPage/Assets/wireguard.js"
};

#define ASSET(path, bytes) {path, bytes, sizeof bytes}

static const struct web_asset assets[] = {
    ASSET("admin.js", admin_js),
    ASSET("api.js", api_js),
    ASSET("app.js", app_js),
    ASSET("base.css", base_css),
    ASSET("chart.js", chart_js),
    ASSET("components.css", components_css),
    ASSET("components.js", components_js),
    ASSET("dialog.js", dialog_js),
    ASSET("dom.js", dom_js),
    ASSET("format.js", format_js),
    ASSET("graphics.css", graphics_css),
    ASSET("icon.svg", icon_svg),
    ASSET("impact.js", impact_js),
    ASSET("index.html", index_html),
    ASSET("layout.js", layout_js),
    ASSET("map.js", map_js),
    ASSET("mesh.js", mesh_js),
    ASSET("problems.js", problems_js),
    ASSET("qr.js", qr_js),
    ASSET("remote.js", remote_js),
    ASSET("table.js", table_js),
    ASSET("views/access.js", views_access_js),
    ASSET("views/audit.js", views_audit_js),
    ASSET("views/cluster.js", views_cluster_js),
    ASSET("views/diagnostics.js", views_diagnostics_js),
    ASSET("views/dns.js", views_dns_js),
    ASSET("views/guests.js", views_guests_js),
    ASSET("views/machine.js", views_machine_js),
    ASSET("views/machines.js", views_machines_js),
    ASSET("views/overview.js", views_overview_js),
    ASSET("views/routes.js", views_routes_js),
    ASSET("views/services.js", views_services_js),
    ASSET("views/settings.js", views_settings_js),
    ASSET("wireguard.js", wireguard_js),
};

const struct web_asset *web_asset_at(size_t index) {
    return index < sizeof assets / sizeof assets[0] ? &assets[index] : NULL;
}
