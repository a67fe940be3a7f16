//! A shop gives one colour. The text on it and the dots beside it follow from it, so that any colour can be
//! read.

/// Red, green and blue, from 0 to 255.
type Rgb = [f64; 3];

const BLACK: Rgb = [0.0; 3];
const WHITE: Rgb = [255.0; 3];
/// The darkest light background and the lightest dark one of `dibs-page.css`.
const BACKGROUNDS: [Rgb; 2] = [[244.0, 246.0, 245.0], [20.0, 25.0, 24.0]];
/// What WCAG 2 asks of text, and of marks such as dots.
const TEXT_CONTRAST: f64 = 4.5;
const MARK_CONTRAST: f64 = 3.0;
/// A colour with less contrast to white is light, such as a yellow.
const LIGHT_CONTRAST: f64 = 1.7;

/// A brand colour.
#[derive(Clone, Copy)]
pub(crate) struct Color(Rgb);

impl Color {
    /// Reads `#rrggbb`.
    pub(crate) fn parse(text: &str) -> Result<Color, String> {
        let bytes = text
            .strip_prefix('#')
            .and_then(|digits| data_encoding::HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok());
        let bytes = bytes.and_then(|bytes| <[u8; 3]>::try_from(bytes).ok());
        bytes
            .map(|bytes| Color(bytes.map(f64::from)))
            .ok_or_else(|| format!("the color {text:?} must be written as #d9370f"))
    }

    /// The variables of the stylesheets.
    pub(crate) fn style(self) -> String {
        // Black on a strong colour looks like a warning label. So the fill gets darker instead, unless that
        // would turn a yellow or a pastel into another colour.
        let is_light = contrast(self.0, WHITE) < LIGHT_CONTRAST;
        let (fill, on_color) =
            if is_light { (self.0, "#000") } else { (self.move_until(TEXT_CONTRAST, WHITE, BLACK), "#fff") };

        let on_light = self.move_until(MARK_CONTRAST, BACKGROUNDS[0], BLACK);
        let on_dark = self.move_until(MARK_CONTRAST, BACKGROUNDS[1], WHITE);
        let [color, light, dark] = [fill, on_light, on_dark].map(hex);
        format!(
            ":root, :host {{ --dibs-color: {color}; --dibs-on-color: {on_color}; --dibs-on-light: {light}; --dibs-on-dark: {dark}; }}\n"
        )
    }

    /// Moves the colour towards black or white, until it has this contrast with another one.
    fn move_until(self, least: f64, other: Rgb, towards: Rgb) -> Rgb {
        let mut color = self.0;
        while contrast(color.map(f64::round), other) < least {
            color = std::array::from_fn(|part| color[part] + (towards[part] - color[part]) * 0.01);
        }
        color
    }
}

fn hex(color: Rgb) -> String {
    let [red, green, blue] = color.map(|part| part.round() as u8);
    format!("#{red:02x}{green:02x}{blue:02x}")
}

/// Contrast ratio of WCAG 2.
fn contrast(one: Rgb, other: Rgb) -> f64 {
    let [one, other] = [one, other].map(|color| {
        let [red, green, blue] = color.map(|part| {
            let part = part / 255.0;
            if part <= 0.040_45 { part / 12.92 } else { ((part + 0.055) / 1.055).powf(2.4) }
        });
        0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05
    });
    one.max(other) / one.min(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strong_colours_get_white_text_on_a_fill_with_enough_contrast() {
        for brand in ["#ff6f0f", "#03c75a", "#2ac1bc", "#3182f6", "#ff385c", "#f59e0b", "#5f0080"] {
            let style = Color::parse(brand).unwrap().style();
            let fill = Color::parse(&style.split("--dibs-color: ").nth(1).unwrap()[..7]).unwrap();
            assert!(style.contains("--dibs-on-color: #fff") && contrast(fill.0, WHITE) >= 4.5, "{style}");
        }
    }

    #[test]
    fn text_on_the_brand_colour_and_marks_beside_it_can_be_read() {
        let style = |text| Color::parse(text).unwrap().style();
        assert!(style("#D9370F").contains("--dibs-on-color: #fff; --dibs-on-light: #d9370f"));
        assert!(
            style("#fee500").contains("--dibs-on-color: #000")
                && !style("#fee500").contains("light: #fee500")
        );
        assert!(!style("#000000").contains("dark: #000000"));
        for wrong in ["red", "#fff", "#d9370f;}", "#+9370f"] {
            assert!(Color::parse(wrong).err().unwrap().contains("#d9370f"), "{wrong}");
        }
    }
}
