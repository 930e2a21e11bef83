"""Draws throughput as an SVG bar chart, with one panel for each test."""

COLUMNS = 2
PANEL_WIDTH = 400
LABEL_WIDTH = 130
BAR_WIDTH = 200
ROW_HEIGHT = 18
BOREALIS_COLOR = "#1b7f79"
PEER_COLOR = "#a9b1ba"


def bar_chart(panels: dict[str, dict[str, float]]) -> str:
    """Returns the chart of the rates, which are keyed by test and then by subject. Each panel has its own scale."""
    panel_height = (max(map(len, panels.values())) + 2) * ROW_HEIGHT
    shapes = ['<rect width="100%" height="100%" fill="white"/>']
    for position, (test, rates) in enumerate(panels.items()):
        left, top = position % COLUMNS * PANEL_WIDTH, position // COLUMNS * panel_height + ROW_HEIGHT
        start = left + LABEL_WIDTH
        shapes.append(f'<text x="{start}" y="{top}" font-weight="bold">{test} (transactions per second)</text>')
        for row, (subject, rate) in enumerate(rates.items(), 1):
            y, width = top + row * ROW_HEIGHT, BAR_WIDTH * rate / max(rates.values())
            color = BOREALIS_COLOR if "-master" in subject else PEER_COLOR
            shapes += [
                f'<text x="{start - 6}" y="{y}" text-anchor="end">{subject}</text>',
                f'<rect x="{start}" y="{y - 11}" width="{width:.0f}" height="14" fill="{color}"/>',
                f'<text x="{start + width + 6:.0f}" y="{y}">{rate:,.0f}</text>',
            ]
    size = f"{min(COLUMNS, len(panels)) * PANEL_WIDTH} {-(-len(panels) // COLUMNS) * panel_height}"
    head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {size}" font-family="sans-serif" font-size="11">'
    return "\n".join([head, *shapes, "</svg>\n"])
